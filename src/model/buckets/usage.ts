import type { Pacer } from "../../core/async/steps.ts";
import { compareKeys } from "../metadata/store/lists.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import type { SizeRow, VersionKind } from "../metadata/store/sizes.ts";

/** A number of versions, and their size. */
export interface Tally {
  count: number;
  bytes: number;
}

export interface FolderUsage {
  /** The common prefix with its last slash. Null for objects that are in no folder below the counted prefix. */
  readonly folder: string | null;
  readonly objects: Tally;
  readonly history: Tally;
}

/** Says only that the count goes on. It lets the caller keep its client waiting. */
export const STILL_COUNTING = Symbol("still counting");

type Counted = FolderUsage | typeof STILL_COUNTING;

/** The rows of one kind of version, with the next one that is not counted yet. */
interface Cursor {
  readonly tally: "objects" | "history";
  readonly rows: Iterator<SizeRow, void>;
  row: SizeRow | undefined;
}

/**
 * Counts versions in the local metadata, in short steps and with constant memory. It is no snapshot, so an object that
 * changes meanwhile may count as current and as history.
 */
export class BucketUsage {
  private readonly metastore: MetadataStore;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
  }

  /** Includes deleted buckets whose objects are still kept. */
  async withHistory(signal: AbortSignal): Promise<string[]> {
    const buckets: string[] = [];
    for await (const bucket of this.metastore.pacer(signal).each(this.metastore.table.bucketsWithEnded())) {
      buckets.push(bucket);
    }
    return buckets;
  }

  /** Yields parts that add up to a whole bucket. It reads only ended versions: triggers count the others. */
  async *ofBucket(bucket: string, hasHistory: boolean, signal: AbortSignal): AsyncGenerator<Counted> {
    const { files, bytes, old } = this.metastore.table.totalsOf(bucket);
    const history = { count: old?.files ?? 0, bytes: old?.bytes ?? 0 };
    yield { folder: null, objects: { count: files, bytes }, history };
    if (hasHistory) yield* merge([this.open("ended", bucket, "")], () => null, this.metastore.pacer(signal));
  }

  /** Yields each folder below the prefix once, in key order, and between them the objects that are in none. */
  ofFolders(bucket: string, prefix: string, hasHistory: boolean, signal: AbortSignal): AsyncGenerator<Counted> {
    const kinds: VersionKind[] = hasHistory ? ["current", "noncurrent", "ended"] : ["current"];
    const folderOf = (name: string) => {
      const slash = name.indexOf("/", prefix.length);
      return slash < 0 ? null : name.slice(0, slash + 1);
    };
    const cursors = kinds.map((kind) => this.open(kind, bucket, prefix));
    return merge(cursors, folderOf, this.metastore.pacer(signal));
  }

  private open(kind: VersionKind, bucket: string, prefix: string): Cursor {
    const rows = this.metastore.table.sizeRows(kind, bucket, prefix);
    return { tally: kind === "current" ? "objects" : "history", rows, row: rows.next().value ?? undefined };
  }
}

/** In key order, the rows of a folder follow each other, so only one folder is open at a time. */
async function* merge(
  cursors: readonly Cursor[],
  folderOf: (name: string) => string | null,
  pacer: Pacer,
): AsyncGenerator<Counted> {
  let usage: FolderUsage | undefined;
  for (let cursor = firstOf(cursors); cursor?.row; cursor = firstOf(cursors)) {
    const { name, size } = cursor.row;
    if (size >= 0) {
      const folder = folderOf(name);
      if (usage?.folder !== folder) {
        if (usage) yield usage;
        usage = { folder, objects: { count: 0, bytes: 0 }, history: { count: 0, bytes: 0 } };
      }
      usage[cursor.tally].count++;
      usage[cursor.tally].bytes += size;
    }
    if (pacer.mustPause()) {
      yield STILL_COUNTING;
      await pacer.pause();
    }
    cursor.row = cursor.rows.next().value ?? undefined;
  }
  if (usage) yield usage;
}

/** Returns the cursor with the lowest object key, or undefined if all have ended. */
function firstOf(cursors: readonly Cursor[]): Cursor | undefined {
  let first: Cursor | undefined;
  for (const cursor of cursors) {
    if (cursor.row && (!first?.row || compareKeys(cursor.row.name, first.row.name) < 0)) first = cursor;
  }
  return first;
}
