import { type Key, keyOfBytes } from "../../core/key.ts";
import { KeyTable } from "../../storage/key-table.ts";
import type { ListedObject } from "../restoring/listed-objects.ts";
import type { Saved } from "../snapshot.ts";
import type { ChangeLine } from "./change-file.ts";

/**
 * Versions that a file in the target names. Pruning keeps their contents, so a round need not ask for them when it lists
 * them again. It remembers versions rather than contents, so that the target is asked about each new upload.
 */
export class SavedVersions {
  private readonly digests = new KeyTable();
  /** Only for multipart objects, whose listing lacks the hashes of their contents. */
  private readonly partHashes = new Map<Key, readonly string[]>();

  add(line: Saved | ChangeLine): void {
    if (!("contents" in line)) return;
    const object = "old" in line ? line.old : line.file;
    if (!object || !("sha1" in object)) return;
    const digest = digestOf(line.id, object);
    this.digests.insert(digest);
    if (object.sha1 !== "") return;
    const hashes = line.contents.map(([sha1]) => sha1);
    this.partHashes.set(digest, hashes);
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
