import { type FileSystem, replaceFile } from "./file-system.ts";

/** Disks damage single files after a power cut, so small files that a node needs have a copy. */
const copyOf = (file: string) => `${file}.copy`;

/** Resolves when the file is durable. `copies`: false if an older copy is good enough. */
export async function writeCopied(files: FileSystem, file: string, text: string, copies = true): Promise<void> {
  await replaceFile(files, file, (handle) => handle.writeFile(text));
  // The disk may be full: the file itself is what counts.
  if (copies) await replaceFile(files, copyOf(file), (handle) => handle.writeFile(text)).catch(() => undefined);
}

export type Check = (value: object) => unknown;

/**
 * Returns the content, or that of the copy if the file is no JSON object or `check` throws. Rejects with
 * ENOENT without the file, also if there is a copy: an operator may have deleted it.
 */
export async function readCopied(files: FileSystem, file: string, check?: Check): Promise<string> {
  const text = await files.readFile(file, "utf8");
  if (isValid(text, check)) return text;
  const copy = await files.readFile(copyOf(file), "utf8").catch(() => "");
  return isValid(copy, check) ? copy : text;
}

function isValid(text: string, check: Check | undefined): boolean {
  try {
    const value = JSON.parse(text);
    check?.(value);
    return typeof value === "object" && value !== null;
  } catch (_damaged) {
    return false;
  }
}
