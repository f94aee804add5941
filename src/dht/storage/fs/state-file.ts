import path from "node:path";
import { CaskError, systemCode } from "../../../core/errors.ts";
import { type Check, readCopied, writeCopied } from "./copied-file.ts";
import { type FileSystem, syncFolder, systemFiles } from "./file-system.ts";
import { assertKnownFormat } from "./volume-record.ts";

/** Files without a format have the first one. Older versions of cask ignore it. */
const FORMAT = 1;

/**
 * A small JSON file that survives a crash with its old or its new content, and damage to one copy. It never creates
 * its folder, which may be missing because its drive was detached.
 */
export class StateFile {
  private readonly file: string;
  private readonly files: FileSystem;
  private last: Promise<void> = Promise.resolve();

  constructor(folder: string, name: string, files: FileSystem = systemFiles) {
    this.files = files;
    this.file = path.join(folder, name);
  }

  /**
   * Returns null if there is no file. Rejects with BAD_ROOT if it is damaged, or has a later format. `check`: see
   * `readCopied`.
   */
  async read(check?: Check): Promise<object | null> {
    let text: string;
    try {
      text = await readCopied(this.files, this.file, (value) => isLater(value) || check?.(value));
    } catch (error) {
      if (systemCode(error) === "ENOENT") return null;
      throw new CaskError(
        "BAD_ROOT",
        `cannot read ${this.file} (${systemCode(error)}); check its owner and permissions, and the disk`,
        error,
      );
    }
    await this.settle();
    return this.parse(text);
  }

  /**
   * A killed process may have renamed the file without syncing the folder. Callers write only what
   * changed, so the content must survive from now on. A node on a failing disk still serves its
   * blobs.
   */
  private async settle(): Promise<void> {
    await syncFolder(this.files, path.dirname(this.file)).catch(() => undefined);
  }

  private parse(text: string): object {
    let value: unknown;
    let cause: unknown;
    try {
      value = JSON.parse(text);
    } catch (error) {
      cause = error;
    }
    if (typeof value === "object" && value !== null) return withoutFormat(value, this.file);
    const message = `${this.file} is damaged; restore it, or move it away to start without it`;
    throw new CaskError("BAD_ROOT", message, cause);
  }

  /** `copies`: see `writeCopied`. */
  write(value: object, copies = true): Promise<void> {
    const text = `${JSON.stringify(withFormat(value), null, 2)}\n`;
    const next = this.last.then(() => this.replace(text, copies));
    // the caller gets the rejection; it must not affect the next write
    this.last = next.catch(() => undefined);
    return next;
  }

  /** Resolves when all writes so far have ended. */
  async written(): Promise<void> {
    await this.last;
  }

  private async replace(text: string, copies: boolean): Promise<void> {
    try {
      await writeCopied(this.files, this.file, text, copies);
    } catch (error) {
      throw new CaskError("STORAGE_FAILED", `cannot write ${this.file}`, error);
    }
  }
}

/** Whether a later release wrote the file. It is then refused, rather than replaced by an older copy. */
function isLater({ format }: { format?: unknown }): boolean {
  return Number(format) > FORMAT;
}

/** Adds the format version, as the first element of a list or as a field of an object. */
function withFormat(value: object): object {
  return Array.isArray(value) ? [`format ${FORMAT}`, ...value] : { format: FORMAT, ...value };
}

function withoutFormat(value: object, file: string): object {
  const { format = FORMAT, ...content } = value as { format?: unknown };
  const [first, ...others] = Array.isArray(value) ? value : [];
  const listed = /^format (\d+)$/.exec(String(first))?.[1];
  assertKnownFormat(listed ?? format, FORMAT, file);
  if (!Array.isArray(value)) return content;
  return listed === undefined ? value : others;
}
