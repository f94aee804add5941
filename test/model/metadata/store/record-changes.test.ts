import { collection } from "../../../../src/model/metadata/collection.ts";
import { RecordChangeLog } from "../../../../src/model/metadata/store/record-changes.ts";
import { openMetadataStore } from "../../../conformance/metadata-store.ts";
import { forgottenRecords } from "../../../support/limits/record-kinds.ts";

const NOTES = collection("notes/", {});

test("a store names the records that have changed, here or on a peer", async () => {
  const metastore = await openMetadataStore(":memory:");
  const peer = await openMetadataStore(":memory:");
  const { records } = metastore;
  await records.put(NOTES, "unchanged", {});
  await records.put(NOTES, "ended", {});
  const asOf = metastore.recordChanges;
  await records.put(NOTES, "new", {});
  await records.deleteObserved(NOTES, "ended");
  await peer.records.put(NOTES, "remote", {});
  await metastore.apply(peer.changes(metastore.table.versionVector()));
  expect(records.changedSince(asOf)).toEqual(new Set(["notes/new", "notes/ended", "notes/remote"]));
});

test("any record may have changed after a repair", async () => {
  const metastore = await openMetadataStore(":memory:");
  await metastore.records.put(NOTES, "a", {});
  const asOf = metastore.recordChanges;
  await metastore.write("restoreDamaged", []);
  await metastore.records.put(NOTES, "b", {});
  expect(metastore.records.changedSince(asOf)).toBeNull();
});

test("the log forgets its oldest changes, and then gives no answer that needs them", () => {
  const log = new RecordChangeLog();
  const name = "x".repeat(1_000);
  for (let number = 1; number <= 1_000; number++) log.add(number, [name]);
  expect(log.between(0, 1_000)).toBeNull();
  expect(log.between(990, 1_000)).toEqual(new Set([name]));
});

test("the campaign measures each kind of record, or says why not", () => {
  expect(forgottenRecords()).toEqual([]);
});
