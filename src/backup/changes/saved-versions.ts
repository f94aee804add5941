import { type Key, keyOfBytes } from "../../core/key.ts";
import { KeyTable } from "../../storage/key-table.ts";
import { hasData, hashesIn, isMultipart, type Line } from "../lines.ts";
import type { ListedObject } from "../listing.ts";

/**
 * Versions that a file in the target names. Pruning keeps their contents, so a round need not ask for them when it
 * lists them again. It remembers versions rather than contents, so that the target is asked about each new upload.
 */
export class SavedVersions {
  private readonly digests = new KeyTable();
  /** Only for multipart objects, whose listing lacks the hashes of their contents. */
  private readonly partHashes = new Map<Key, readonly string[]>();

  add(line: Line): void {
    if (!hasData(line)) return;
    const digest = digestOf(line.id, line.file);
    this.digests.insert(digest);
    if (isMultipart(line.file)) this.partHashes.set(digest, hashesIn(line));
  }

  hashesOf({ id, details }: ListedObject): readonly string[] | undefined {
    return this.partHashes.get(digestOf(id, details));
  }

  has({ id, details }: ListedObject): boolean {
    return this.digests.has(digestOf(id, details));
  }
}

/** Re-encryption gives a version other contents under the same id. */
function digestOf(
  id: string,
  { sha1, etag, encryption }: Partial<Record<"sha1" | "etag" | "encryption", unknown>>,
): Key {
  return keyOfBytes(Buffer.from(JSON.stringify([id, sha1, etag, encryption])));
}
