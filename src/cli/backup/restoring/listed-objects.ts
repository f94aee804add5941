import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { DIFFERENCE_MAX_MS } from "../../../model/metadata/store/cluster-clock.ts";
import { decodePublication } from "../../../model/metadata/store/format/codec.ts";
import type { SavedObject, VersionState } from "../lines.ts";
import type { ListedObject } from "../listing.ts";

/** Returns what a snapshot keeps about an object. */
export function savedFormOf({ bucket, name, expiresMs, details }: ListedObject): SavedObject["file"] {
  const { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, encryption } = details;
  return { bucket, name, expiresMs, sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, encryption };
}

/** Returns what a snapshot also keeps in a bucket with versioning. */
export function savedVersionOf(object: ListedObject): VersionState {
  const { order, isVersioned, foreignId, retention, legalHold } = object.details;
  const { atMs, clockReadingsMs } = decodePublication(object.id, object.details);
  const hadClockSkew = clockReadingsMs.some((ms) => Math.abs(ms - atMs) > DIFFERENCE_MAX_MS);
  const timesMs = hadClockSkew ? clockReadingsMs : undefined;
  return { shownMs: atMs, timesMs, order, isVersioned, foreignId, retention, legalHold };
}

/**
 * Finds objects in a sorted listing by moving forward only. Snapshots have the same order, so a comparison needs
 * neither of them in memory.
 */
export class ListingCursor<Item extends ObjectLocation = ListedObject> {
  private readonly items: AsyncIterator<Item>;
  private next: Item | null | undefined;

  constructor(items: AsyncIterable<Item>) {
    this.items = items[Symbol.asyncIterator]();
  }

  /** Returns null if there is no such object. Calls must come in the order of buckets and object keys. */
  async find(location: ObjectLocation): Promise<Item | null> {
    for (;;) {
      const object = await this.current();
      const order = object === null ? 1 : compareLocations(object, location);
      if (order >= 0) return order === 0 ? object : null;
      this.next = undefined;
    }
  }

  /** Returns the first object that was not passed yet, or null. */
  private async current(): Promise<Item | null> {
    if (this.next !== undefined) return this.next;
    const result = await this.items.next();
    this.next = result.done ? null : result.value;
    return this.next;
  }
}

/** Compares by UTF-8 bytes, as the metadata database does. */
export function compareLocations(a: ObjectLocation, b: ObjectLocation): number {
  if (a.bucket !== b.bucket) return Buffer.compare(Buffer.from(a.bucket), Buffer.from(b.bucket));
  return a.name === b.name ? 0 : Buffer.compare(Buffer.from(a.name), Buffer.from(b.name));
}
