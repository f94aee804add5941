/** Decides which lines of a backup belong to an erased place, and what the first line of a file says without them. */

import { hexOf } from "../../../core/key.ts";
import { containsObject, type Place } from "../../../core/place.ts";
import { isVersion, type Line, sizeOf } from "../lines.ts";
import type { Header } from "../snapshot.ts";

/** The ban of an erased blob stays, so that a restored cluster refuses it too. */
export function isErased(line: Line, place: Place): boolean {
  if ("blob" in place) return line.kind === "blob" && line.blob === hexOf(place.blob);
  if (line.kind === "changedKey") return containsObject(place, line.key);
  return isVersion(line) && containsObject(place, line.file);
}

/** Counts the lines that one file loses. */
export class ErasedTotals {
  lines = 0;
  private files = 0;
  private bytes = 0;
  private old = 0;
  private blobs = 0;
  /** A place lies within one bucket. */
  private bucket: string | undefined;

  add(line: Line): void {
    this.lines++;
    if (line.kind === "blob") this.blobs++;
    if (line.kind === "noncurrent" || line.kind === "deleteMarker") this.old++;
    if (line.kind !== "current") return;
    this.files++;
    this.bytes += sizeOf(line);
    this.bucket = line.file.bucket;
  }

  /** Returns a first line without these lines in its totals. Only snapshots since version 0.3 have any. */
  subtractFrom<First extends Partial<Header>>(header: First): First {
    const minus = (total: number | undefined, erased: number) => (total === undefined ? undefined : total - erased);
    const buckets = header.buckets?.map(({ bucket, files, bytes }) =>
      bucket === this.bucket
        ? { bucket, files: files - this.files, bytes: bytes - this.bytes }
        : { bucket, files, bytes },
    );
    return {
      ...header,
      buckets: buckets?.filter(({ files }) => files > 0),
      files: minus(header.files, this.files),
      bytes: minus(header.bytes, this.bytes),
      blobs: minus(header.blobs, this.blobs),
      old: minus(header.old, this.old),
    };
  }
}
