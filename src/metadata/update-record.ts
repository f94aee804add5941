import { CaskError, hasCode } from "../core/errors.ts";
import { type Collection, corruptRecord, isCorrupt } from "./collection.ts";
import { SYSTEM_BUCKET } from "./object-version.ts";
import type { MetadataServices } from "./replication/replicator.ts";
import type { RecordUpdate } from "./store/record-updates.ts";
import type { RecordBatch } from "./store/records.ts";

const ATTEMPTS_MAX_COUNT = 20;

export type RecordServices = Pick<MetadataServices, "metastore" | "replicator">;

/**
 * Reads, modifies and writes a record, on the condition that nobody has changed it meanwhile. Otherwise `modify` runs
 * again with the new value. It may read dependent records too, and what it adds to the batch is written atomically with
 * its result. Resolves with false if the record does not exist. As after `Records.put`, the caller settles the change.
 */
export async function updateRecord<T extends object>(
  services: RecordServices,
  kind: Collection<T>,
  key: string,
  modify: (value: T, batch: RecordBatch) => NoInfer<T>,
): Promise<boolean> {
  const { metastore } = services;
  const { records } = metastore;
  const name = kind.prefix + key;
  for (let attempt = 0; attempt < ATTEMPTS_MAX_COUNT; attempt++) {
    // The revision is read first, because the writer thread can change the record between any two reads.
    const expected = records.revision(kind, key);
    const record = records.get(kind, key);
    if (isCorrupt(record)) throw corruptRecord(name);
    if (record.state === "unknown") throw new CaskError("DONT_KNOW", "this node lacks metadata: use another one");
    if (record.state === "absent") return false;

    const rows = records.rowsOf((batch) => batch.put(kind, key, modify(record.value, batch)));
    await Promise.all(rows.map((row) => metastore.write("beginRecord", row)));
    if (await commit(services, { name, expected, recordIds: rows.map(({ id }) => id) })) return true;
    await Promise.all(rows.map(({ id }) => metastore.write("abandon", id)));
  }
  throw new CaskError("DONT_KNOW", `nothing was changed, because other requests keep changing ${name}: try again`);
}

/** Resolves with whether the condition held. Either way, this node then has the record's new value. */
async function commit({ metastore, replicator }: RecordServices, update: RecordUpdate): Promise<boolean> {
  // Without consensus, an update still can't undo a deletion, but one of two concurrent updates may be lost.
  if (replicator.isAlone || replicator.nodesLacking("recordUpdates").length > 0)
    return metastore.write("updateRecord", update);

  let isDone = true;
  try {
    await replicator.decide({ ...update, bucket: SYSTEM_BUCKET, id: update.recordIds[0] as string });
  } catch (error) {
    if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
    isDone = false;
  }
  const silent = await replicator.pull("keys");
  if (silent.length === 0) return isDone;
  throw new CaskError(
    "DONT_KNOW",
    `the change is unconfirmed: repeat it when these nodes are back: ${silent.join(", ")}`,
  );
}
