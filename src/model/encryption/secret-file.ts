/**
 * A file on a drive that holds secrets: in the clear without master keys, and otherwise encrypted with each of them.
 */
import { mkdir, open, readFile } from "node:fs/promises";
import path from "node:path";
import { systemCode } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import { replaceFile, systemFiles } from "../../dht/storage/fs/file-system.ts";
import type { Keyring } from "./keyring.ts";

/**
 * The first line of an encrypted file. Because the file has more than one line, no release takes its text for the
 * secret.
 */
const HEADER = "encrypted 1";
const PURPOSE = "cask secrets";

export interface OpenedFile {
  /** The plaintext. It is undefined if the file is missing, and empty if the file is damaged or locked. */
  readonly text: string | undefined;
  /** If the file is *locked*: the ids of its master keys, none of which is configured. */
  readonly lockedBy: readonly string[];
  /** Whether exactly the configured master keys open the file. */
  readonly isCurrent: boolean;
}

/** Resolves with undefined if the file is missing. Rejects with the system's error if it can't be read. */
export function readSecretFile(file: string): Promise<string | undefined> {
  return readFile(file, "utf8").catch((error) => (systemCode(error) === "ENOENT" ? undefined : Promise.reject(error)));
}

export function isEncryptedSecretFile(content: string): boolean {
  return content.startsWith(`${HEADER}\n`);
}

export function openSecretFile(content: string | undefined, keyring: Keyring): OpenedFile {
  const lines = [...(content ?? "").matchAll(/^([0-9a-f]{16}) (\S{56,})$/gm)];
  if (lines.length === 0 && !content?.startsWith(HEADER))
    return { text: content, lockedBy: [], isCurrent: keyring.isEmpty };
  const ids = lines.map(([, id = ""]) => id);
  const texts = lines.flatMap(([, id = "", encrypted = ""]) => {
    try {
      return keyring.master(id).cipher.decrypt(Buffer.from(encrypted, "base64"), PURPOSE).toString();
    } catch (_missingKeyOrDamage) {
      return [];
    }
  });
  return {
    text: texts[0] ?? "",
    lockedBy: ids.some((id) => keyring.ids.includes(id)) ? [] : ids,
    isCurrent: texts.length === ids.length && ids.join() === keyring.ids.join(),
  };
}

/** Replaces the file, and overwrites its former content, which would otherwise stay in a free block of the disk. */
export async function writeSecretFile(file: string, text: string, keyring: Keyring, random: Random): Promise<void> {
  const encrypted = (id: string) => keyring.master(id).cipher.encrypt(Buffer.from(text), PURPOSE, random);
  const lines = keyring.isEmpty
    ? [text]
    : [HEADER, ...keyring.ids.map((id) => `${id} ${encrypted(id).toString("base64")}`)];
  await mkdir(path.dirname(file), { recursive: true, mode: 0o770 });
  const files = {
    ...systemFiles,
    open: (name, flags) => systemFiles.open(name, flags, 0o600),
  } satisfies typeof systemFiles;
  const former = keyring.isEmpty ? null : await open(file, "r+").catch(() => null);
  try {
    await replaceFile(files, file, (handle) => handle.writeFile(`${lines.join("\n")}\n`));
    const stats = await former?.stat();
    if (!former || stats?.nlink !== 0) return; // a file that still has a name is the operator's
    await former.writeFile(Buffer.alloc(stats.size));
    await former.sync();
  } finally {
    await former?.close();
  }
}
