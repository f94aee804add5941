import { keyOfBytes } from "../../../../src/core/key.ts";
import { DAY_MS } from "../../../../src/core/limits.ts";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import type { VersionChange } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { amend, amended } from "../../../../src/model/metadata/store/versions/amendments.ts";
import { pendingRowOf } from "../../../../src/model/metadata/store/versions/rewrites.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { matchesChecksum } from "../../../support/metadata/rows.ts";

const ID = "1".repeat(32);
const ROW = { id: ID, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1 };
const partOf = (text: string) => ({ key: keyOfBytes(Buffer.from(text)), sizeBytes: 1, blobBytes: 2 });
const contentOf = (rewrite: string) => ({
  parts: [partOf(rewrite)],
  sha1: rewrite,
  encryption: { key: rewrite },
  rewrite,
});
const PLAIN = { parts: [partOf("plain")], sha1: "plain", etag: "plain" };
const versionIn = (table: MetadataTable) => table.version(ID) as ObjectVersion;
const removable = (table: MetadataTable) => table.beginRemoval(table.nowMs, 1_000).map(({ id }) => id);
const collect = (table: MetadataTable) => table.endRemoval(removable(table));

function send(from: MetadataTable, to: MetadataTable): number {
  return to.apply([...from.changes(to.versionVector())], stub({ seen: from.versionVector(), purged: {} })).changedCount;
}

function cluster() {
  const open = (series: string) => Object.assign(openTable(":memory:", series), { nowMs: 100 });
  const a = open("a");
  const b = open("b");
  const c = open("c");
  a.begin({ ...ROW, details: JSON.stringify(PLAIN) });
  a.publish(ID);
  for (const other of [b, c]) send(a, other);
  return [a, b, c] as const;
}

function rewrite(table: MetadataTable, text: string): boolean {
  table.begin(pendingRowOf(ID, partOf(text)));
  return table.rewrite(ID, versionIn(table).details.parts, contentOf(text));
}

function change(table: MetadataTable, how: VersionChange): void {
  const result = amended(table, ID, how, table.nowMs);
  if (typeof result === "object" && "id" in result) amend(table, result);
}

test("in any order of rewrites, tags, locks and deletions, nodes keep the last content and collect all others", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const tables = cluster();
    const random = new SeededRandom(seed);
    const texts = ["plain"];
    const any = <T>(all: readonly T[]) => all[Math.floor(random.next() * all.length)] as T;
    let tags: Record<string, string> | undefined;
    for (let ms = 101; ms < 130; ms++) {
      for (const each of tables) each.nowMs = ms;
      const table = any(tables);
      any<() => unknown>([
        () => rewrite(table, `${ms}`) && texts.push(`${ms}`),
        () => {
          if (table.setAttributes(ID, { tags: { at: `${ms}` } })) tags = { at: `${ms}` };
        },
        () => change(table, seed % 2 === 0 ? { kind: "hold", isOn: true } : { kind: "destroy", mayBypass: false }),
        () => collect(table),
        () => send(any(tables), table),
        () => send(table, any(tables)),
      ])();
    }
    const round = () => tables.flatMap((from) => tables.map((to) => send(from, to))).some(Boolean);
    expect([round(), round(), round()][2]).toBe(false);
    const { state, details } = versionIn(tables[0]);
    const kept = state === "live" ? texts.slice(-1) : [];
    if (state === "live") expect(details.tags).toEqual(tags);
    for (const table of tables) {
      collect(table);
      expect(versionIn(table)).toMatchObject({ state, details: state === "live" ? details : { sha1: texts.at(-1) } });
      expect(matchesChecksum(table, ID)).toBe(true);
      expect(texts.filter((text) => !table.isDeleted(partOf(text).key))).toEqual(kept);
      expect([...table.keyUses().keys()]).toEqual(kept.filter((text) => text !== "plain"));
      table.close();
    }
  }
});

describe("a node that returns after the others have purged the former content of a rewrite", () => {
  const OLD = idAt(200);
  const NEW = idAt(300);
  const PURGED_MS = 400;

  function returned(): MetadataTable {
    const [a, away] = cluster();
    rewrite(a, OLD);
    send(a, away);
    rewrite(a, NEW);
    for (const table of [a, away]) table.nowMs = 30 * DAY_MS;
    collect(a);
    a.purge(a.nowMs, a.versionVector(), 1_000);
    send(a, away);
    expect([...away.keyUses().keys()]).toEqual([OLD, NEW]);
    return away;
  }

  test("does not need the former encryption key", () => {
    const away = returned();
    expect([...away.neededKeys(away.nowMs, () => false).keys()]).toEqual([NEW]);
    expect([...away.neededKeys(away.nowMs, () => true).keys()]).toEqual([OLD, NEW]);
  });

  test("erases that content for the purge that it has missed", () => {
    const away = returned();
    away.endRemoval(away.beginRemoval(0, 1_000, PURGED_MS).map(({ id }) => id));
    expect(away.isDeleted(partOf(OLD).key)).toBe(true);
  });
});

test("a rewrite that arrives while a deleted version is being collected is collected too", () => {
  const [a, b] = cluster();
  rewrite(a, "1");
  b.end(ID, "replaced");
  const ids = removable(b);
  send(a, b);
  b.endRemoval(ids);
  collect(b);
  expect(versionIn(b).state).toBe("gone");
  expect(b.isDeleted(partOf("1").key)).toBe(true);
});

test("an abandoned rewrite is refused, and one that a peer abandons too late keeps its blobs", () => {
  const [a, b] = cluster();
  const pending = pendingRowOf(ID, partOf("1"));
  a.begin(pending);
  send(a, b);
  b.abandon(pending.id);
  collect(b);
  expect(rewrite(b, "1")).toBe(false);
  expect(rewrite(a, "1")).toBe(true);
  send(a, b);
  b.beginRemoval(100, 1_000, 0, b.versionVector());
  expect(versionIn(b).details.sha1).toBe("1");
  expect(b.isDeleted(partOf("1").key)).toBe(false);
});

test.each(["plain 1 2", "2 1 plain"])("a rebuild that finds the contents %s keeps the last one", (order) => {
  const table = openTable(":memory:", "a");
  for (const text of order.split(" ")) {
    const found = { ...ROW, details: JSON.stringify(text === "plain" ? PLAIN : contentOf(text)) };
    table.restore(found);
    table.adoptContent(found);
  }
  collect(table);
  expect(versionIn(table).details).toMatchObject(contentOf("2"));
  expect(order.split(" ").filter((text) => !table.isDeleted(partOf(text).key))).toEqual(["2"]);
});

test("a vacuum waits until its copies fit, and says how much space it lacks", () => {
  const [table] = cluster();
  rewrite(table, "encrypted");
  const { lackingBytes } = table.vacuum(false, 0) as { lackingBytes: number };
  expect(lackingBytes).toBeGreaterThan(table.serialize().length);
  expect(table.vacuum(false, lackingBytes - 1)).toEqual({ lackingBytes: 1 });
  expect(table.vacuum(false, lackingBytes)).toBe("done");
});

describe("leftovers", () => {
  const UPLOAD_ID = "2".repeat(32);
  const leftoversOf = (table: MetadataTable, untilMs = table.nowMs, settled = table.versionVector()) =>
    table.beginLeftoverRemoval(untilMs, 100, settled).flatMap(({ details }) => details.parts.map(({ key }) => key));

  test("include a former content once it is old enough, but no deleted object", () => {
    const [table] = cluster();
    rewrite(table, "encrypted");
    table.end(ID);
    expect(leftoversOf(table, table.nowMs - 1)).toEqual([]);
    expect(leftoversOf(table)).toEqual([partOf("plain").key]);
  });

  test("include replaced and aborted parts only when all members know that their upload has ended", () => {
    const [table] = cluster();
    table.begin({ ...ROW, id: UPLOAD_ID, details: JSON.stringify({ parts: [], sha1: "" }) });
    for (const digit of ["3", "4"]) {
      const details = JSON.stringify({ parts: [partOf(digit)], sha1: digit });
      table.begin({ ...ROW, id: digit.repeat(32), bucket: "", name: `parts/${UPLOAD_ID}/1`, details });
      table.publish(digit.repeat(32));
    }
    expect(leftoversOf(table)).toEqual([]);
    table.endAll([UPLOAD_ID]);
    expect(leftoversOf(table, table.nowMs, {})).toEqual([]);
    expect(leftoversOf(table)).toEqual([partOf("3").key, partOf("4").key]);
  });

  test("include a refused upload only when all members know that it has ended", () => {
    const [table] = cluster();
    table.begin({ ...ROW, id: UPLOAD_ID, details: JSON.stringify({ parts: [partOf("failed")], sha1: "failed" }) });
    expect(leftoversOf(table)).toEqual([]);
    table.endAll([UPLOAD_ID]);
    expect(leftoversOf(table, table.nowMs, {})).toEqual([]);
    expect(leftoversOf(table, table.nowMs - 1)).toEqual([]);
    expect(leftoversOf(table)).toEqual([partOf("failed").key]);
  });

  test("are due in the regular collection once a node has begun to remove them", () => {
    const [table] = cluster();
    table.begin({ ...ROW, id: UPLOAD_ID, details: JSON.stringify({ parts: [partOf("failed")], sha1: "failed" }) });
    table.endAll([UPLOAD_ID]);
    table.end(ID);
    const dueIds = () => table.beginRemoval(0, 100, 0, table.versionVector()).map(({ id }) => id);
    expect(dueIds()).toEqual([]);
    leftoversOf(table);
    expect(dueIds()).toEqual([UPLOAD_ID]);
  });

  test("of a failed upload give way with the history", () => {
    const [table] = cluster();
    table.begin({ ...ROW, id: UPLOAD_ID, details: JSON.stringify({ parts: [partOf("failed")], sha1: "failed" }) });
    table.endAll([UPLOAD_ID]);
    expect(table.endOfOldest(1, table.nowMs, [])).toBe(table.nowMs);
  });
});
