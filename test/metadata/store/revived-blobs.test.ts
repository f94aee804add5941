import { keyOfBytes } from "../../../src/core/key.ts";
import { type MetadataTable, openTable } from "../../../src/metadata/store/table.ts";
import { stub } from "../../support/fakes/stub.ts";

const HASHES = ["first", "second"].map((text) => keyOfBytes(Buffer.from(text)));
const parts = HASHES.map((key) => ({ key, sizeBytes: 1, blobBytes: 2 }));
const ROW = { id: "1".repeat(32), bucket: "docs", name: "a", expiresMs: null, sizeBytes: 2 };
const FOUND = { ...ROW, details: JSON.stringify({ parts, sha1: "found", modifiedMs: 1 }) };

function send(from: MetadataTable, to: MetadataTable): void {
  to.apply([...from.changes(to.versionVector())], stub({ seen: from.versionVector(), purged: {} }));
}

/** `peer` has garbage-collected a version that `holder` has rebuilt from its footer. */
function openNodes() {
  const peer = Object.assign(openTable(":memory:", "peer"), { nowMs: 100 });
  const holder = Object.assign(openTable(":memory:", "holder"), { nowMs: 100 });
  peer.publish(ROW.id, FOUND);
  peer.remove(ROW.bucket, ROW.name);
  peer.endRemoval(peer.beginRemoval(peer.nowMs, 10).map(({ id }) => id));
  holder.restore(FOUND);
  return { peer, holder, deletions: () => HASHES.map((hash) => peer.deletionOf(hash)) };
}

test("a node accepts collected blobs again when it stores their live row", () => {
  const { peer, holder, deletions } = openNodes();
  expect(peer.purge(peer.nowMs, peer.versionVector(), 10)).toBe(1);
  expect(deletions()).toEqual(["collected", "collected"]);
  send(holder, peer);
  expect(deletions()).toEqual([null, null]);
});

test("a live copy of a row that has ended on this node revives nothing", () => {
  const { peer, holder, deletions } = openNodes();
  send(holder, peer);
  peer.reviveBlobs(ROW.id);
  expect(deletions()).toEqual(["collected", "collected"]);
});
