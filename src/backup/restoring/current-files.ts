import { DIFFERENCE_MAX_MS } from "../../metadata/store/cluster-clock.ts";
import { decodePublication } from "../../metadata/store/codec.ts";
import type { BackupLine } from "../../protocol/backup.ts";
import type { SavedFile, SavedOld } from "../snapshot.ts";

export type ListedFile = Extract<BackupLine, { readonly file: unknown }>["file"];

/** Returns what a snapshot keeps about an object. */
export function savedFormOf({ bucket, name, expiresMs, details }: ListedFile): SavedFile["file"] {
  const { sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, encryption } = details;
  return { bucket, name, expiresMs, sha1, etag, checksums, type, modifiedMs, headers, metadata, acl, tags, encryption };
}

/** Returns what a snapshot also keeps in a bucket with versioning. */
export function savedVersionOf(file: ListedFile): SavedOld["version"] {
  const { order, isVersioned, foreignId, retention, legalHold } = file.details;
  const { atMs, clockReadingsMs } = decodePublication(file.id, file.details);
  const hadClockSkew = clockReadingsMs.some((ms) => Math.abs(ms - atMs) > DIFFERENCE_MAX_MS);
  const timesMs = hadClockSkew ? clockReadingsMs : undefined;
  return { shownMs: atMs, timesMs, order, isVersioned, foreignId, retention, legalHold };
}

interface Place {
  readonly bucket: string;
  readonly name: string;
}

/**
 * Finds objects in a sorted listing by moving forward only. Snapshots have the same order, so a comparison needs
 * neither of them in memory.
 */
export class CurrentFiles<File extends Place = ListedFile> {
  private readonly lines: AsyncIterator<object>;
  private next: File | null | undefined;

  constructor(lines: AsyncIterable<{ readonly file: File } | Exclude<BackupLine, { readonly file: unknown }>>) {
    this.lines = lines[Symbol.asyncIterator]();
  }

  /** Returns null if there is no such object. Calls must come in the order of buckets and object keys. */
  async find(place: Place): Promise<File | null> {
    for (;;) {
      const file = await this.current();
      const order = file === null ? 1 : compare(file, place);
      if (order >= 0) return order === 0 ? file : null;
      this.next = undefined;
    }
  }

  /** Returns the first object that was not passed yet, or null. */
  private async current(): Promise<File | null> {
    while (this.next === undefined) {
      const { done, value } = await this.lines.next();
      if (done) this.next = null;
      else if ("file" in value) this.next = value.file as File;
    }
    return this.next;
  }
}

/** Compares by UTF-8 bytes, as the metadata database does. */
function compare(a: Place, b: Place): number {
  if (a.bucket !== b.bucket) return Buffer.compare(Buffer.from(a.bucket), Buffer.from(b.bucket));
  return a.name === b.name ? 0 : Buffer.compare(Buffer.from(a.name), Buffer.from(b.name));
}
