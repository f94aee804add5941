import { keyOfBytes } from "../../../../src/core/key.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { stub } from "../../../support/fakes/stub.ts";

const HASHES = ["first", "second"].map((text) => keyOfBytes(Buffer.from(text)));
const parts = HASHES.map((key) => ({ key, sizeBytes: 1, blobBytes: 2 }));
const ROW = { id: "1".repeat(32), bucket: "docs", name: "a", expiresMs: null, sizeBytes: 2 };
const FOUND = { ...ROW, details: JSON.stringify({ parts, sha1: "found", modifiedMs: 1 }) };

function send(from: MetadataTable, to: MetadataTable): void {
  to.apply([...from.changes(to.versionVector())], stub({ seen: from.versionVector(), purged: {} }));
}

const BATCH_COUNT = 10;

/** Deletes the object, and removes its blobs as the garbage collector does. The ended row remains. */
function deleteAndCollect(table: MetadataTable, nowMs: number): void {
  table.remove(ROW.bucket, ROW.name);
  const due = table.beginRemoval(nowMs, BATCH_COUNT);
  table.endRemoval(due.map(({ id }) => id));
}

/** Drops the ended rows, as happens once every member has them, and returns their number. */
function purgeEndedRows(table: MetadataTable, nowMs: number): number {
  return table.purge(nowMs, table.versionVector(), BATCH_COUNT);
}

/** `peer` has garbage-collected a version that `holder` has rebuilt from its footer. */
function openNodes() {
  const peer = Object.assign(openTable(":memory:", "peer"), { nowMs: 100 });
  const holder = Object.assign(openTable(":memory:", "holder"), { nowMs: 100 });
  peer.publish(ROW.id, FOUND);
  deleteAndCollect(peer, peer.nowMs);
  holder.restore(FOUND); // as a rebuild does
  return { peer, holder, deletions: () => HASHES.map((hash) => peer.deletionOf(hash)) };
}

test("a rebuilt row makes its collected blobs acceptable again on a node that has purged the deletion", () => {
  const { peer, holder, deletions } = openNodes();
  expect(purgeEndedRows(peer, peer.nowMs)).toBe(1);
  expect(deletions()).toEqual(["collected", "collected"]);
  send(holder, peer);
  expect(deletions()).toEqual([null, null]);
});

test("a deletion that this node still has wins over a rebuilt row, and its blobs stay collected", () => {
  const { peer, holder, deletions } = openNodes();
  send(holder, peer);
  peer.reviveBlobs(ROW.id);
  expect(deletions()).toEqual(["collected", "collected"]);
});
