import { DAY_MS } from "../../../../src/core/limits.ts";
import { markerOf } from "../../../../src/model/metadata/store/format/codec.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { storeAsBacklog } from "../../../support/metadata/answers.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

const LOCATION = { bucket: "docs", name: "a" };
const PLACEMENT = { shownMs: 5, isVersioned: true, foreignId: "foreign" };
const NOW_MS = 1_700_000_000_000;

function copy(from: MetadataTable, to: MetadataTable): void {
  storeAsBacklog(to, [...from.answer(to.versionVector(), NOW_MS)]);
}

/** Returns a table with one version, and the id that its delete marker gets when it expires. */
function withVersion() {
  const written = new WrittenTable();
  const { table } = written;
  table.nowMs = NOW_MS;
  written.enableVersioning();
  const versionId = written.put(LOCATION.name);

  const scratch = openTable(":memory:", "scratch");
  copy(table, scratch);
  scratch.endAll([versionId]);
  const marker = scratch.listVersions(LOCATION.bucket, { limit: 9 }).files.find(({ id }) => id !== versionId);
  return { table, versionId, markerId: marker?.id as string };
}

type Ids = Omit<ReturnType<typeof withVersion>, "table">;

const restore = (table: MetadataTable, { markerId }: Ids) =>
  table.place(markerOf({ ...LOCATION, id: markerId }), PLACEMENT);

const importMarker = (table: MetadataTable, { markerId }: Ids) =>
  table.placeImported(markerOf({ ...LOCATION, id: markerId }), PLACEMENT, table.versionVector());

describe.each([
  { writer: "a restore", write: restore },
  { writer: "an import", write: importMarker },
])("a delete marker of $writer wins against a former one whose nonce is in the future", ({ write }) => {
  /** `table` has purged the former marker, and `peer` has not. */
  function afterPurge() {
    const { table, ...ids } = withVersion();
    table.nowMs = NOW_MS + 365 * DAY_MS;
    restore(table, ids);
    table.nowMs = NOW_MS + 1_000;
    table.end(ids.markerId, "destroyed");
    const peer = openTable(":memory:", "peer");
    copy(table, peer);
    table.endRemoval([ids.markerId]);
    table.purge(table.nowMs, table.versionVector(), 9);
    expect(table.version(ids.markerId)).toBeNull();
    expect(peer.version(ids.markerId)?.state).toBe("gone");
    return { table, peer, ids };
  }

  test("if its node has purged that one", () => {
    const { table, peer, ids } = afterPurge();
    write(table, ids);
    copy(table, peer);
    expect(peer.version(ids.markerId)?.state).toBe("live");
  });

  test("if its node is new, and never had that one", () => {
    const { table, peer, ids } = afterPurge();
    const added = openTable(":memory:", "added");
    added.nowMs = table.nowMs;
    copy(table, added);
    write(added, ids);
    copy(added, peer);
    expect(peer.version(ids.markerId)?.state).toBe("live");
  });
});

test("a late expiry does not bring back a delete marker that a user has deleted, whatever its node has purged", () => {
  const { table: late, versionId, markerId } = withVersion();
  const other = openTable(":memory:", "other");
  copy(late, other);
  const purgedId = "1".repeat(32);
  late.place(markerOf({ ...LOCATION, name: "b", id: purgedId }), PLACEMENT);
  late.end(purgedId, "destroyed");
  late.endRemoval([purgedId]);
  expect(late.purge(late.nowMs + DAY_MS, late.versionVector(), 9)).toBe(1);
  late.endAll([versionId]);

  other.nowMs = NOW_MS + 60_000;
  other.endAll([versionId]);
  other.end(markerId, "destroyed");
  copy(late, other);
  copy(other, late);
  expect([late, other].map((table) => table.version(markerId)?.state)).toEqual(["gone", "gone"]);
});

test.each([
  ["a digit that lies far ahead", '"nonce":"8'],
  ["no digit", '"nonce":"x'],
  ["no JSON", '"nonce":0'],
])("a purged row whose damaged nonce begins with %s does not change later nonces", (_name, damaged) => {
  const { table, ...ids } = withVersion();
  restore(table, ids);
  table.end(ids.markerId, "destroyed");
  table.endRemoval([ids.markerId]);
  const damage = table["db"].prepare("UPDATE versions SET details = replace(details, ?, ?) WHERE id = ?");
  damage.run('"nonce":"0', damaged, ids.markerId);

  expect(table.purge(table.nowMs + DAY_MS, table.versionVector(), 9)).toBe(1);
  expect(table.newNonce(ids.markerId, idAt(NOW_MS))).toBe(idAt(NOW_MS));
});
