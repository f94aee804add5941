import { LRUCache } from "lru-cache";
import { Admission } from "../../../core/memory/admission.ts";
import type { ObjectVersion } from "../../object-version.ts";
import type { TableWriter } from "./thread.ts";

const OBJECTS_MAX_COUNT = 2_000;

/** Caches current versions until the next metadata write. A lookup in SQLite takes a lock, and parses all parts. */
export class LookupCache {
  private readonly versions = new LRUCache<string, { readonly version: ObjectVersion; readonly writes: number }>({
    maxSize: OBJECTS_MAX_COUNT,
    sizeCalculation: ({ version }) => weightOf(version),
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
    const wouldEvict = !known && this.versions.calculatedSize + weightOf(found) > OBJECTS_MAX_COUNT;
    if (wouldEvict && !this.admission.admits()) return found;
    const version = copyOf(found);
    this.versions.set(id, { version, writes });
    return version;
  }

  clear(): void {
    this.versions.clear();
  }
}

/** An object counts once, and once more for each hundred parts. */
function weightOf({ details }: ObjectVersion): number {
  return 1 + Math.floor(details.parts.length / 100);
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
