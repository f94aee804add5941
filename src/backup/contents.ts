import { createHash } from "node:crypto";
import { CaskError, hasCode } from "../core/errors.ts";
import { type Key, keyOfHex } from "../core/key.ts";
import { KeyTable } from "../storage/key-table.ts";
import type { SharedTarget } from "./shared-target.ts";
import { SNAPSHOTS } from "./snapshot.ts";
import { paced, type Rate } from "./streams/paced.ts";
import type { Target } from "./target.ts";

export const CONTENTS = "contents/";

export function contentPath(sha1: string): string {
  return `${CONTENTS}${sha1.slice(0, 2)}/${sha1}`;
}

/** Returns the hash in a path, or null for a file that cask did not write. */
export function contentAt(path: string): Key | null {
  const [, , sha1] = /^contents\/([0-9a-f]{2})\/(\1[0-9a-f]{38})$/.exec(path.replaceAll("\\", "/")) ?? [];
  return sha1 === undefined ? null : keyOfHex(sha1);
}

/** Whether the error concerns only the blob that was read. */
export function isUnreadable(error: unknown): boolean {
  return (["NOT_FOUND", "DONT_KNOW", "CORRUPT"] as const).some((code) => hasCode(error, code));
}

/** The bytes of all objects in a target, each stored once under its SHA-1. */
export class Contents {
  /** Bytes that were sent to the target. */
  sentBytes = 0;
  sentCount = 0;
  private readonly target: Target;
  private readonly rate: Rate;
  private readonly shared: SharedTarget | undefined;
  private readonly known = new KeyTable();
  private readonly sending = new Map<string, Promise<void>>();
  private isLoaded = false;

  constructor(target: Target, rate: Rate, shared?: SharedTarget) {
    this.shared = shared;
    this.target = target;
    this.rate = rate;
  }

  /** Learns what the target has. Without this call, `add` asks for each content, which is cheaper for a few. */
  async load(): Promise<void> {
    for await (const path of this.target.list(CONTENTS)) {
      const key = contentAt(path);
      if (key) this.known.insert(key);
    }
    this.isLoaded = true;
  }

  has(sha1: string): boolean {
    return this.known.has(keyOfHex(sha1));
  }

  /** Stores a content unless the target has it. Rejects with CORRUPT if the bytes have another hash. */
  async add(
    sha1: string,
    sizeBytes: number | undefined,
    read: () => Promise<AsyncIterable<Uint8Array>>,
  ): Promise<void> {
    while (this.sending.has(sha1)) {
      await this.sending.get(sha1)?.catch((error: unknown) => {
        // Another object with this content has its own blob, which may be lost.
        if (!isUnreadable(error)) throw error;
      });
    }
    if (this.has(sha1)) return;
    const running = this.send(sha1, sizeBytes, read).finally(() => this.sending.delete(sha1));
    this.sending.set(sha1, running);
    await running;
  }

  private async send(sha1: string, sizeBytes: number | undefined, read: () => Promise<AsyncIterable<Uint8Array>>) {
    const path = contentPath(sha1);
    await this.shared?.reserve(keyOfHex(sha1));
    if (this.isLoaded || !(await this.target.exists(path))) {
      await this.target.put(path, this.counted(verified(await read(), sha1, "CORRUPT")), sizeBytes);
      this.sentCount++;
    }
    this.known.insert(keyOfHex(sha1));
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
  constructor(sha1: string, cause: CaskError) {
    super("STORAGE_FAILED", `${contentPath(sha1)} can't be read: ${cause.message}`, cause);
  }

  override get retry(): boolean {
    return false;
  }
}

/**
 * Reads a content. Rejects with NOT_FOUND or UnreadableContent, or at its end with KEY_MISMATCH. Other errors
 * concern the whole target.
 */
export async function* readContent(target: Target, sha1: string): AsyncGenerator<Uint8Array> {
  try {
    const chunks = await target.get(contentPath(sha1));
    if (!chunks) throw new CaskError("NOT_FOUND", `${contentPath(sha1)} is missing in the backup`);
    yield* verified(chunks, sha1, "KEY_MISMATCH");
  } catch (error) {
    if (!hasCode(error, "STORAGE_FAILED")) throw error;
    // If the target still lists a snapshot, it works, and the failure concerns only this content.
    for await (const _path of target.list(SNAPSHOTS)) throw new UnreadableContent(sha1, error);
    throw error;
  }
}

/** Holds the last chunk back until the hash is verified, so that no receiver gets a complete but damaged content. */
async function* verified(
  chunks: AsyncIterable<Uint8Array>,
  sha1: string,
  code: "CORRUPT" | "KEY_MISMATCH",
): AsyncGenerator<Uint8Array> {
  const hash = createHash("sha1");
  let held: Uint8Array | undefined;
  for await (const chunk of chunks) {
    hash.update(chunk);
    if (held) yield held;
    held = chunk;
  }
  if (hash.digest("hex") !== sha1) throw new CaskError(code, `${contentPath(sha1)} is damaged: its hash is wrong`);
  if (held) yield held;
}
