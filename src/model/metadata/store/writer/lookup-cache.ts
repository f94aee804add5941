import { LRUCache } from "lru-cache";
import { KIB, MIB } from "../../../../core/limits.ts";
import { Admission } from "../../../../core/memory/admission.ts";
import type { ObjectVersion } from "../../object-version.ts";
import type { TableWriter } from "./thread.ts";

const CACHE_MAX_BYTES = 4 * MIB;

/** A version with its entry in the cache, without the text that its client has chosen. */
const VERSION_BYTES = 2 * KIB;
const PART_BYTES = 160;

/** Caches current versions until the next metadata write. A lookup in SQLite takes a lock, and parses all parts. */
export class LookupCache {
  private readonly versions = new LRUCache<string, { readonly version: ObjectVersion; readonly writes: number }>({
    maxSize: CACHE_MAX_BYTES,
    sizeCalculation: ({ version }) => bytesOf(version),
  });
  private readonly admission = new Admission();
  private begunCount = 0;
  private endedCount = 0;

  /** Wraps the writer that all writes must use. Caching pauses during a write, which is visible before it resolves. */
  watching(writer: TableWriter): TableWriter {
    return {
      call: (call) => {
        this.begunCount++;
        return writer.call(call).finally(() => this.endedCount++);
      },
      close: () => writer.close(),
    };
  }

  /** Changes with every write. Undefined while one is running. */
  get revision(): number | undefined {
    return this.begunCount > this.endedCount ? undefined : this.begunCount;
  }

  find(table: { find(bucket: string, name: string): ObjectVersion | null }, bucket: string, name: string) {
    const writes = this.revision;
    if (writes === undefined) return table.find(bucket, name);
    const id = `${bucket.length}/${bucket}/${name}`;
    const known = this.versions.get(id);
    if (known?.writes === writes) return known.version;
    const found = table.find(bucket, name);
    if (!found) return null;
    const wouldEvict = !known && this.versions.calculatedSize + bytesOf(found) > CACHE_MAX_BYTES;
    if (wouldEvict && !this.admission.admits()) return found;
    const version = copyOf(found);
    this.versions.set(id, { version, writes });
    return version;
  }

  clear(): void {
    this.versions.clear();
  }
}

function bytesOf({ name, details }: ObjectVersion): number {
  const fields = [details.headers, details.metadata, details.tags];
  const chars = 2 * name.length + fields.reduce((sum, each) => sum + charsOf(each), 0);
  return VERSION_BYTES + 2 * chars + PART_BYTES * details.parts.length;
}

function charsOf(fields: Readonly<Record<string, string>> | undefined): number {
  let chars = 0;
  for (const name in fields) chars += name.length + (fields[name]?.length ?? 0);
  return chars;
}

/**
 * The cache keeps a copy of each object that the codec has built. If those objects themselves lived long, V8 would
 * allocate all of their kind in its old generation, including the short-lived ones of listings.
 */
function copyOf(version: ObjectVersion): ObjectVersion {
  const { publication } = version;
  const order = { ...publication.order };
  const clockReadingsMs = publication.clockReadingsMs.slice();
  return { ...version, publication: { ...publication, order, clockReadingsMs } };
}
