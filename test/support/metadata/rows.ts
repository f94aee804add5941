import { isIntact } from "../../../src/model/metadata/store/format/checksum.ts";
import type { VersionRow } from "../../../src/model/metadata/store/format/stored-row.ts";
import type { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import type { MetadataTable } from "../../../src/model/metadata/store/table.ts";
import type { Steps } from "../../conformance/steps.ts";

/** Publishes an object that has no data. */
export async function addObject(metastore: MetadataStore, bucket: string, name: string, metadata = {}): Promise<void> {
  const id = metastore.newId();
  const details = JSON.stringify({ parts: [], sha1: "", type: null, headers: {}, metadata, modifiedMs: 0 });
  await metastore.write("begin", { id, bucket, name, expiresMs: null, sizeBytes: 0, details });
  await metastore.write("publish", id);
}

export function matchesChecksum(table: MetadataTable, id: string): boolean {
  return table.all<VersionRow>("SELECT * FROM versions WHERE id = ?", id).every(isIntact);
}

/** Stands in for `Records` in tests with a stubbed metadata store. It is always empty. */
export function recordsOf(steps: Steps) {
  const reads = {
    corrupt: [],
    get: jest.fn(() => ({ state: "absent" })),
    list: () => [],
    changedSince: () => null,
    cached: (read: unknown) => read,
  };
  return { ...reads, ...steps.slow({ put: null, atomically: null, delete: null, deleteObserved: null }) };
}

/** Runs `work` on a store whose disk is full for one write, after `count` have succeeded. */
export function failingAfter<T>(metastore: MetadataStore, count: number, work: () => Promise<T>): Promise<T> {
  const write = metastore.write.bind(metastore) as (...call: unknown[]) => Promise<never>;
  let left = count;
  const spy = jest
    .spyOn(metastore, "write")
    .mockImplementation((...call) => (left-- === 0 ? Promise.reject(new Error("full")) : write(...call)));
  return work().finally(() => spy.mockRestore());
}
