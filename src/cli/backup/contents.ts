import { createHash } from "node:crypto";
import { CaskError, hasCode } from "../../core/errors.ts";
import { KEY_BYTES, type Key, keyOfHex } from "../../core/key.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import { SNAPSHOTS } from "./snapshot.ts";
import { paced, type Rate } from "./streams/paced.ts";
import type { SharedTarget } from "./targets/shared-target.ts";
import type { Target } from "./targets/target.ts";

export const CONTENTS = "contents/";

const CONTENT_PATH = /^contents\/([0-9a-f]{2})\/(\1(?:[0-9a-f]{38}|[0-9a-f]{62}))$/;

export function contentPath(hash: string): string {
  return `${CONTENTS}${hash.slice(0, 2)}/${hash}`;
}

/** Returns the hash in a path, or null for a file that cask did not write. */
export function contentAt(path: string): string | null {
  const [, , hash] = CONTENT_PATH.exec(path.replaceAll("\\", "/")) ?? [];
  return hash ?? null;
}

/**
 * Objects are stored under their SHA-256, because anybody can upload two with one SHA-1. Standalone blobs have their
 * SHA-1, and so have the objects that releases up to 0.10 saved.
 */
export function algorithmOf(hash: string): "sha1" | "sha256" {
  return hash.length === 2 * KEY_BYTES ? "sha1" : "sha256";
}

/** Returns the first 160 bits of a hash, by which a `KeyTable` holds it. Throws BAD_KEY. */
export function tableKeyOf(hash: string): Key {
  return keyOfHex(hash.slice(0, 2 * KEY_BYTES));
}

export async function hashOfChunks(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  algorithm: "sha1" | "sha256",
): Promise<string> {
  const hasher = createHash(algorithm);
  for await (const chunk of chunks) hasher.update(chunk);
  return hasher.digest("hex");
}

/** Whether the error concerns only the blob that was read. */
export function isUnreadable(error: unknown): boolean {
  return (["NOT_FOUND", "DONT_KNOW", "CORRUPT"] as const).some((code) => hasCode(error, code));
}

type Read = () => Promise<AsyncIterable<Uint8Array>>;

/** The bytes of all objects and blobs in a target, each stored once under its hash. */
export class Contents {
  /** Bytes that were sent to the target. */
  sentBytes = 0;
  sentCount = 0;
  /** The number of sent contents that took the place of an archived one. */
  unarchivedCount = 0;
  private readonly target: Target;
  private readonly rate: Rate;
  private readonly shared: SharedTarget | undefined;
  private readonly known = new KeyTable();
  private readonly archived = new KeyTable();
  private readonly sending = new Map<string, Promise<void>>();
  private isLoaded = false;

  constructor(target: Target, rate: Rate, shared?: SharedTarget) {
    this.shared = shared;
    this.target = target;
    this.rate = rate;
  }

  /** Learns what the target has. Without this call, it is asked for each content, which is cheaper for a few. */
  async load(): Promise<void> {
    const note = (table: KeyTable, path: string) => {
      const hash = contentAt(path);
      if (hash) table.insert(tableKeyOf(hash));
    };
    const onArchived = (path: string) => note(this.archived, path);
    for await (const path of this.target.list(CONTENTS, undefined, onArchived)) note(this.known, path);
    for (const key of this.archived.keys()) this.known.delete(key);
    this.isLoaded = true;
  }

  /** Whether a restore is known to be able to read the content. */
  has(hash: string): boolean {
    return this.known.has(tableKeyOf(hash));
  }

  /** Whether `load` has found the content in an archive. It is sent again, because a restore can't read it there. */
  isArchived(hash: string): boolean {
    return this.archived.has(tableKeyOf(hash));
  }

  /** Like `has`, but asks the target if necessary. Pruning spares the content from then on. */
  async confirm(hash: string): Promise<boolean> {
    if (this.has(hash)) return true;
    await this.shared?.reserve(tableKeyOf(hash));
    if (this.isLoaded || !(await this.target.exists(contentPath(hash)))) return false;
    this.known.insert(tableKeyOf(hash));
    return true;
  }

  /** Stores a content unless the target has it. Rejects with CORRUPT if the bytes have another hash. */
  async add(hash: string, sizeBytes: number | undefined, read: Read): Promise<void> {
    while (this.sending.has(hash)) {
      await this.sending.get(hash)?.catch((error: unknown) => {
        // Another object with this content has its own blob, which may be lost.
        if (!isUnreadable(error)) throw error;
      });
    }
    const running = this.send(hash, sizeBytes, read).finally(() => this.sending.delete(hash));
    this.sending.set(hash, running);
    await running;
  }

  private async send(hash: string, sizeBytes: number | undefined, read: Read): Promise<void> {
    if (await this.confirm(hash)) return;
    await this.target.put(contentPath(hash), this.counted(verified(await read(), hash, "CORRUPT")), sizeBytes);
    this.sentCount++;
    if (this.isArchived(hash)) this.unarchivedCount++;
    this.known.insert(tableKeyOf(hash));
  }

  private async *counted(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    for await (const chunk of paced(chunks, this.rate)) {
      yield chunk;
      this.sentBytes += chunk.length;
    }
  }
}

/** The target works, but can't read one content. */
export class UnreadableContent extends CaskError {
  constructor(hash: string, cause: CaskError) {
    super("STORAGE_FAILED", `${contentPath(hash)} can't be read: ${cause.message}`, cause);
  }

  override get retry(): boolean {
    return false;
  }
}

/**
 * Reads a content. Rejects with NOT_FOUND or UnreadableContent, or at its end with KEY_MISMATCH. Other errors
 * concern the whole target.
 */
export async function* readContent(target: Target, hash: string): AsyncGenerator<Uint8Array> {
  try {
    const chunks = await target.get(contentPath(hash));
    if (!chunks) throw new CaskError("NOT_FOUND", `${contentPath(hash)} is missing in the backup`);
    yield* verified(chunks, hash, "KEY_MISMATCH");
  } catch (error) {
    if (!hasCode(error, "STORAGE_FAILED")) throw error;
    // If the target still lists a snapshot, it works, and the failure concerns only this content.
    for await (const _path of target.list(SNAPSHOTS)) throw new UnreadableContent(hash, error);
    throw error;
  }
}

/** Holds the last chunk back until the hash is verified, so that no receiver gets a complete but damaged content. */
async function* verified(
  chunks: AsyncIterable<Uint8Array>,
  hash: string,
  code: "CORRUPT" | "KEY_MISMATCH",
): AsyncGenerator<Uint8Array> {
  const hasher = createHash(algorithmOf(hash));
  let held: Uint8Array | undefined;
  for await (const chunk of chunks) {
    hasher.update(chunk);
    if (held) yield held;
    held = chunk;
  }
  if (hasher.digest("hex") !== hash) throw new CaskError(code, `${contentPath(hash)} is damaged: its hash is wrong`);
  if (held) yield held;
}
