import { CaskError, messageOf } from "../../../core/errors.ts";
import { needsRestart, storageFailure } from "../fs/storage-error.ts";
import type { SegmentFolder } from "./segment-folder.ts";
import type { SegmentFile, SegmentSet } from "./segment-set.ts";

export interface InspectionOptions {
  readonly set: SegmentSet;
  readonly folder: Pick<SegmentFolder, "sizeOf" | "isStillOurs" | "path">;
  /** Whether the path of a segment leads to the file that this process reads. */
  readonly isInPlace: (segment: SegmentFile) => Promise<boolean>;
  /** Makes the writer go on in a new segment. */
  readonly abandonLast: () => Promise<void>;
  readonly onNotice: (message: string) => void;
}

/**
 * Finds the segments that have changed under the running node, because the index still lists all of their records.
 *
 * A segment is suspect if it is missing or too short, or if a read has found a sign of damage in it. The inspection
 * only names the suspects. Their records are then read like any others, which quarantines the lost ones, and writes
 * those again that the next start would not find.
 */
export class Inspection {
  private readonly options: InspectionOptions;
  private readonly suspects = new Set<SegmentFile>();
  /**
   * The size of each segment when its records were last read for an inspection. Damage that stays is not read over and
   * over.
   */
  private readonly examined = new WeakMap<SegmentFile, number | null>();

  constructor(options: InspectionOptions) {
    this.options = options;
  }

  get hasSuspects(): boolean {
    return this.suspects.size > 0;
  }

  suspect(segment: SegmentFile): void {
    this.suspects.add(segment);
  }

  /** For signs of damage that every later read may show again. */
  suspectOnce(segment: SegmentFile): void {
    if (!this.examined.has(segment)) this.suspects.add(segment);
  }

  /**
   * Looks at every segment, and lets `readRecords` read the records of the suspects, if there are any. Rejects if the
   * index may still list records that the disk lacks.
   */
  async run(readRecords: (ids: ReadonlySet<number>) => Promise<void>): Promise<void> {
    const { set } = this.options;
    const sizes = new Map<SegmentFile, number | null>();
    for (const segment of set.all()) {
      const sizeBytes = await this.look(segment);
      if (this.suspects.has(segment)) sizes.set(segment, sizeBytes);
    }
    for (const segment of this.suspects) if (!set.exists(segment.id)) this.suspects.delete(segment);
    if (sizes.size === 0) return;

    const last = set.all().at(-1);
    if (last && sizes.has(last)) await this.abandon(last);
    await readRecords(new Set([...sizes.keys()].map(({ id }) => id)));

    for (const [segment, sizeBytes] of sizes) {
      if (segment.isMissing && segment.liveBytes > 0) {
        throw new CaskError(
          "STORAGE_FAILED",
          `${segment.path} is missing, and its replicas could not be written again`,
        );
      }
      this.examined.set(segment, sizeBytes);
      this.suspects.delete(segment);
    }
  }

  /**
   * Appending to a truncated segment would hide a loss behind a hole. But a full disk must not keep its records from
   * being read.
   */
  private async abandon(last: SegmentFile): Promise<void> {
    try {
      await this.options.abandonLast();
    } catch (error) {
      if (last.isMissing) throw error;
      this.options.onNotice(`could not begin a new segment after the damaged ${last.path}: ${messageOf(error)}`);
    }
  }

  /** Returns the size of the file, or null if it is missing. */
  private async look(segment: SegmentFile): Promise<number | null> {
    const { folder, isInPlace } = this.options;
    const endBytesBefore = segment.endBytes;
    const sizeBytes = await folder.sizeOf(segment).catch((error: unknown) => {
      throw storageFailure(error, `looking for ${segment.path}`);
    });
    if (sizeBytes === null) {
      await this.noteMissing(segment);
      return null;
    }
    // Meanwhile, the writer may have extended the segment, or compaction may have truncated it.
    const isShort = sizeBytes < Math.min(endBytesBefore, segment.endBytes);
    if (isShort && this.examined.get(segment) !== sizeBytes) this.suspects.add(segment);
    if (!this.suspects.has(segment) || (await isInPlace(segment))) return sizeBytes;
    // Compaction may have removed the file just now, but only if it held no blob.
    if (segment.liveBytes > 0) throw needsRestart(segment.path);
    return sizeBytes;
  }

  /** An unmounted disk lacks every segment too, and may come back unchanged. */
  private async noteMissing(segment: SegmentFile): Promise<void> {
    const { set, folder, onNotice } = this.options;
    if (!(await folder.isStillOurs())) throw needsRestart(folder.path);
    if (!set.exists(segment.id) || segment.isMissing) return;
    segment.isMissing = true;
    this.suspects.add(segment);
    if (segment.liveBytes === 0) return; // probably compaction is removing it
    onNotice(`${segment.path} was deleted under the running node. Its replicas are written again, or else repaired`);
  }
}
