/** Remembers under which hashes the target has the data of versions, because no node knows their SHA-256. */

import { hasCode, ignoring } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import { newestIntactChain } from "./changes/chain.ts";
import { listChanges, readChanges } from "./changes/change-file.ts";
import { algorithmOf, tableKeyOf } from "./contents.ts";
import { hasData, type Line } from "./lines.ts";
import { readSnapshot } from "./snapshot.ts";
import type { Target } from "./targets/target.ts";

/** One byte for the length of the hash, and room for a SHA-256. */
const PAYLOAD_BYTES = 33;

type Hashes = Partial<Record<"sha1" | "etag" | "encryption", unknown>>;

/** Stands for the data of one part. The id alone does not, because re-encryption keeps it. */
export function partKeyOf(versionId: string, { sha1, etag, encryption }: Hashes, partIndex: number): Key {
  return keyOfBytes(Buffer.from(JSON.stringify([versionId, sha1, etag, encryption, partIndex])));
}

/** A map from `partKeyOf` to hashes. It is outside the heap, because it may have an entry for each object. */
export class ContentHashes {
  private readonly hashes = new KeyTable(PAYLOAD_BYTES);
  private readonly usedSha1s = new KeyTable();
  /** A release up to 0.10 has saved several parts under each of these, without comparing their bytes. */
  private readonly sharedSha1s = new KeyTable();

  /** Reads the newest state of the newest intact snapshot. `snapshots` are names, the oldest first. */
  static async load(target: Target, snapshots: readonly string[]): Promise<ContentHashes> {
    for (const snapshot of snapshots.toReversed()) {
      const hashes = new ContentHashes();
      try {
        await hashes.addAll(readSnapshot(target, snapshot));
      } catch (error) {
        // Only the checksum at its end reveals a damaged snapshot, so a malformed hash may come first.
        if (hasCode(error, "CORRUPT") || hasCode(error, "BAD_KEY")) continue;
        throw error;
      }
      await hashes.addChanges(target, snapshot);
      return hashes;
    }
    return new ContentHashes();
  }

  /** Adds the versions that the newest state of a snapshot has in addition. */
  async addChanges(target: Target, snapshot: string): Promise<void> {
    for (const file of await newestIntactChain(target, await listChanges(target, snapshot))) {
      await this.addAll(readChanges(target, file)).catch(ignoring("NOT_FOUND"));
    }
  }

  add(line: Line): void {
    if (line.kind === "blob" && this.usedSha1s.has(tableKeyOf(line.blob)))
      this.sharedSha1s.insert(tableKeyOf(line.blob));
    if (!hasData(line)) return;
    for (const [index, [hash]] of line.contents.entries()) {
      const isNewPart = this.set(partKeyOf(line.id, line.file, index), hash);
      if (!isNewPart || algorithmOf(hash) !== "sha1") continue;
      const isFirstUse = this.usedSha1s.insert(tableKeyOf(hash));
      if (!isFirstUse) this.sharedSha1s.insert(tableKeyOf(hash));
    }
  }

  /** Returns whether the part was unknown. */
  set(partKey: Key, hash: string): boolean {
    const bytes = Buffer.from(hash, "hex");
    return this.hashes.insert(partKey, Buffer.concat([Buffer.of(bytes.length), bytes], PAYLOAD_BYTES));
  }

  /** Returns null if the part is unknown, or if its content may have the bytes of another one. */
  get(partKey: Key): string | null {
    const hash = this.hashes.payload(partKey, (bytes, at) =>
      bytes.toString("hex", at + 1, at + 1 + bytes.readUInt8(at)),
    );
    const isShared = hash !== null && algorithmOf(hash) === "sha1" && this.sharedSha1s.has(tableKeyOf(hash));
    return isShared ? null : hash;
  }

  private async addAll(lines: AsyncIterable<Line>): Promise<void> {
    for await (const line of lines) this.add(line);
  }
}
