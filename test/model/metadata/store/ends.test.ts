import type { NewVersion } from "../../../../src/model/metadata/store/format/stored-row.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { amend, amended } from "../../../../src/model/metadata/store/versions/amendments.ts";
import { WRITES } from "../../../../src/model/metadata/store/writes.ts";
import { stub } from "../../../support/fakes/stub.ts";

const ID = "1".repeat(32);

function tableAt(series: string, nowMs: number) {
  return Object.assign(openTable(":memory:", series), { nowMs });
}

function publish(table: MetadataTable, details = {}): void {
  const text = JSON.stringify({ parts: [], ...details });
  table.begin({ id: ID, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1, details: text });
  table.publish(ID);
}

function send(from: MetadataTable, to: MetadataTable): void {
  to.apply([...from.changes(to.versionVector())], stub({ seen: from.versionVector(), purged: {} }));
}

test("only the begin of an upload and the settled vector are stored without a sync", () => {
  expect(Object.entries(WRITES).flatMap(([name, { isSynced }]) => (isSynced ? [] : name))).toEqual([
    "note",
    "noteSettled",
  ]);
});

test.each([{ legalHold: true }, { retention: { mode: "GOVERNANCE", untilMs: 9 } }, { isFromBackup: true }])(
  "only a decision ends a version with %j",
  (details) => {
    const table = tableAt("a", 100);
    publish(table, details);
    const reasons = ["replaced", "obsolete", "abandoned", "expired", "evicted", "reported", "destroyed"] as const;
    expect(reasons.filter((reason) => table.end(ID, reason))).toEqual(["destroyed"]);
  },
);

test("metadata that looks like a lock protects nothing", () => {
  const table = tableAt("a", 100);
  publish(table, { metadata: { retention: {}, legalHold: true } });
  expect(table.end(ID, "replaced")).toBe(true);
});

test("a version that is destroyed while its second completion arrives ends on both nodes", () => {
  const a = tableAt("a", 100);
  const b = tableAt("b", 200);
  for (const table of [a, b]) publish(table, { isFromBackup: true });
  const proposed = amended(a, ID, { kind: "destroy", mayBypass: false }, 100) as NewVersion;
  send(b, a);
  amend(a, proposed);
  send(a, b);
  expect([a, b].map((table) => table.version(ID)?.state)).toEqual(["gone", "gone"]);
});

test("of two nodes that end a row, the earlier time counts everywhere, also on a new disk", () => {
  const a = tableAt("a", 100);
  const b = tableAt("b", 200);
  const fresh = tableAt("c", 900);
  publish(a);
  send(a, b);
  for (const table of [a, b]) table.end(ID);
  send(a, b);
  send(b, a);
  send(b, fresh);
  expect([a, b, fresh].map((table) => table.version(ID)?.changedMs)).toEqual([100, 100, 100]);
});

test("what version 0.3 noted of its removals reaches other nodes, and removes nothing there", () => {
  const a = tableAt("a", 100);
  const b = tableAt("b", 900);
  a.noteBirth();
  a.remember("removed/docs", 500);
  a.nowMs = 900;
  expect(a.knownSinceMs("docs", 900)).toBe(500);
  a.correctPast("regular");
  send(a, b);
  expect(b.knownSinceMs("docs", 900)).toBe(500);
  expect(b.knownSinceMs("other", 900)).toBe(100);
  expect(b.horizonMs("docs", 900)).toBe(0);
});

test("a database of release 0.3 is as old as its first row, and the earliest birth counts", () => {
  const a = tableAt("a", 100);
  const b = tableAt("b", 700);
  publish(a);
  a.nowMs = 900;
  for (const table of [a, b]) table.noteBirth();
  send(a, b);
  send(b, a);
  expect([a, b].map((table) => table.bornMs(900))).toEqual([100, 100]);
});
