import { CaskError, hasCode } from "../../core/errors.ts";
import { type Collection, corruptRecord, isCorrupt } from "./collection.ts";
import { SYSTEM_BUCKET } from "./object-version.ts";
import type { MetadataServices } from "./replication/replicator.ts";
import type { NewVersion } from "./store/format/stored-row.ts";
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
  const { metastore, replicator } = services;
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
    const usesDecider = !replicator.isAlone;
    if (await tryWrite(services, { name, expected, rows, usesDecider })) return true;
  }
  throw contended(name);
}

/**
 * Writes a batch of records, on the condition that one of them does not exist. Resolves with false if it does. Without
 * a majority, only this node checks the condition. As after `Records.put`, the caller settles the change.
 */
export async function createRecord(
  services: RecordServices,
  kind: Collection<unknown>,
  key: string,
  fill: (batch: RecordBatch) => void,
): Promise<boolean> {
  const { metastore, replicator } = services;
  const { records } = metastore;
  const name = kind.prefix + key;
  const usesDecider = await replicator.canDecide();
  for (let attempt = 0; attempt < ATTEMPTS_MAX_COUNT; attempt++) {
    const expected = records.revision(kind, key);
    const record = records.get(kind, key);
    if (record.state === "present" || isCorrupt(record)) return false;
    if (await tryWrite(services, { name, expected, rows: records.rowsOf(fill), usesDecider })) return true;
  }
  throw contended(name);
}

function contended(name: string): CaskError {
  return new CaskError("DONT_KNOW", `nothing was changed, because other requests keep changing ${name}: try again`);
}

interface Attempt extends Omit<RecordUpdate, "recordIds"> {
  readonly rows: readonly NewVersion[];
  readonly usesDecider: boolean;
}

/** Resolves with whether the condition held. Either way, this node then has the record's new value. */
async function tryWrite(services: RecordServices, { name, expected, rows, usesDecider }: Attempt): Promise<boolean> {
  const { metastore } = services;
  await Promise.all(rows.map((row) => metastore.write("beginRecord", row)));
  const update = { name, expected, recordIds: rows.map(({ id }) => id) };
  const isDone = await (usesDecider ? decide(services, update) : metastore.write("updateRecord", update));
  if (!isDone) await Promise.all(rows.map(({ id }) => metastore.write("abandon", id)));
  return isDone;
}

async function decide({ replicator }: RecordServices, update: RecordUpdate): Promise<boolean> {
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
