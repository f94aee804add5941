import type { DatabaseSync } from "node:sqlite";
import { silentLogger } from "../../../../src/core/log.ts";
import type { ChangesEnd, VersionRecord } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { MetadataAntiEntropy } from "../../../../src/model/metadata/replication/anti-entropy.ts";
import { markerOf } from "../../../../src/model/metadata/store/format/codec.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { messengerOf } from "../../../support/fakes/messenger.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { matchesChecksum } from "../../../support/metadata/rows.ts";

const idOf = (ms: number) => idAt(ms).padEnd(32, "0");
const A = idOf(1);
const B = idOf(2);
const exec = (table: MetadataTable, sql: string) => (table as unknown as { db: DatabaseSync }).db.exec(sql);
const shown = (table: MetadataTable) => table.list("docs", { limit: 9 }).files.map(({ id }) => id);

/** Has the files "a" and "b", of 10 bytes each. */
function filled(): MetadataTable {
  const table = openTable(":memory:", "first");
  table.nowMs = 55;
  for (const [name, id] of Object.entries({ a: A, b: B })) {
    const details = `{"parts":[{"key":"key-${name}","sizeBytes":10}]}`;
    table.begin({ id, bucket: "docs", name, expiresMs: null, sizeBytes: 10, details });
    table.publish(id);
  }
  return table;
}

/** Returns the table after a restart, with other bytes in its file. Triggers and indexes don't notice that. */
function damaged(table: MetadataTable, from: string, to: string): MetadataTable {
  const image = Buffer.from(table.serialize()).toString("latin1");
  expect(image).toContain(from);
  return openTable(":memory:", "restarted", Buffer.from(image.replaceAll(from, to), "latin1"));
}

/** `damage` changes the record of "a". */
function fetch(from: MetadataTable, to = openTable(":memory:", "new"), damage: Partial<VersionRecord> = {}) {
  for (const { versions, end } of from.answer(to.versionVector(), 0)) {
    const sent = versions.map((version) => (version.id === A ? { ...version, ...damage } : version));
    to.transaction(() => to.apply(sent, end as ChangesEnd));
  }
  return to;
}

describe("malformed JSON", () => {
  const malformed = () => damaged(filled(), '"key":"key-a"', '"key";"key-a"');

  test.each<[string, (table: MetadataTable) => unknown]>([
    ["a lookup", (table) => table.find("docs", "a")],
    ["a list", (table) => table.list("docs", { limit: 9, withParts: true })],
    ["a deletion", (table) => table.transaction(() => table.end(A))],
    ["a repair", (table) => table.transaction(() => table.restoreDamaged([]))],
  ])("counts as database corruption for %s, and other objects are still found", (_what, use) => {
    const table = malformed();
    jest.spyOn(table, "onDamaged");
    expect(() => use(table)).toThrow(expect.objectContaining({ code: "CORRUPT" }));
    expect(table.onDamaged).toHaveBeenCalled();
    expect(table.find("docs", "b")?.id).toBe(B);
  });

  test("of another node is left out, also without a checksum", () => {
    expect(shown(fetch(malformed()))).toEqual([B]);
    expect(shown(fetch(filled(), undefined, { details: '{"parts":[]|' }))).toEqual([B]);
    expect(shown(fetch(filled(), undefined, { details: '{"parts":[]|', state: "open" }))).toEqual([B]);
  });
});

test("a row with an unknown state is not sent", () => {
  const table = filled();
  table.end(A);
  exec(table, "UPDATE versions SET state = 3 WHERE state = 2");
  expect([...table.changes({})].map(({ id }) => id)).toEqual([B]);
});

test.each([
  ['"parts":[{"key":"key-a"', '"partr":[{"key":"key-a"'],
  ['"key":"key-a"', '"key":"key-c"'],
])("a deleted object with %s changed to %s neither stops garbage collection nor refers to a blob", (from, to) => {
  const before = filled();
  before.endAll([A, B]);
  const removed = damaged(before, from, to).beginRemoval(100, 9);
  expect(removed.map(({ details }) => details.parts.map(({ key }) => key))).toEqual([[], ["key-b"]]);
});

describe("damaged totals", () => {
  const TOTALS = [{ bucket: "docs", files: 2, bytes: 20 }];

  test.each(["totals SET bytes = 84", "totals_copy SET bytes = 84", "totals SET bucket = 'dogs'"])(
    "end no file, and are corrected: %s",
    (damage) => {
      const table = filled();
      exec(table, `UPDATE ${damage}`);
      expect(table.shrink("docs", 20)).toBe(0);
      expect(table.totals()).toEqual(TOTALS);
    },
  );

  test("are corrected on a node that shrinks no bucket", () => {
    const table = filled();
    exec(table, "UPDATE totals SET bytes = 84");
    table.purge(0, {}, 1);
    expect(table.totals()).toEqual(TOTALS);
  });

  test("are not assumed after an upgrade or a change", () => {
    const old = filled();
    exec(old, "DROP TABLE totals_copy; DROP TRIGGER copy_new; DROP TRIGGER copy_before; DROP TRIGGER copy_after");
    const table = openTable(":memory:", "upgraded", old.serialize());
    const recount = jest.spyOn(table, "exec");
    expect(table.shrink("docs", 10)).toBe(1);
    expect(table.shrink("docs", 10)).toBe(0);
    expect(recount.mock.calls).toEqual([]);
  });
});

describe("a row with a wrong checksum", () => {
  test("gets no new attributes", () => {
    const table = damaged(filled(), "key-a", "key-c");
    table.use(new Map([[A, 99]]));
    expect(table.setAttributes(A, { acl: "private" })).toBe(false);
    expect(matchesChecksum(table, A)).toBe(false);
  });

  test("is replaced by that of a node with new attributes", () => {
    const other = filled();
    const table = damaged(other, "key-a", "key-c");
    other.setAttributes(A, { acl: "private" });
    expect(fetch(other, table).find("docs", "a")?.details).toEqual(other.find("docs", "a")?.details);
  });

  test("does not replace an intact row of another node", () => {
    const first = filled();
    const table = fetch(first);
    first.use(new Map([[A, 99]]));
    expect(matchesChecksum(fetch(damaged(first, "key-a", "key-c"), table), A)).toBe(true);
  });

  test("becomes current on a node that knows only its pending row", () => {
    const table = fetch(filled(), undefined, { state: "open", number: 1 });
    exec(table, "UPDATE series SET seen = 1");
    expect(shown(fetch(damaged(filled(), "key-a", "key-c"), table))).toEqual([A, B]);
  });

  test("is deleted on other nodes too, if its time is damaged", () => {
    const first = damaged(filled(), '"shownMs":55', '"shownMs":15');
    first.end(A);
    expect(shown(fetch(first, fetch(filled())))).toEqual([B]);
  });

  test.each([{ name: "b" }, { sizeBytes: 74 }])("ends no file on a new node: %j", (damage) => {
    const table = fetch(filled(), undefined, damage);
    table.shrink("docs", 20);
    expect([...table.changes({})].filter(({ state }) => state === "gone")).toEqual([]);
  });

  test("is dropped, not ended, if its id is damaged", () => {
    const table = fetch(filled(), undefined, { id: `${A.slice(0, -1)}1` });
    table.restoreDamaged(filled().page({ bucket: "", name: "" }, 1).versions);
    expect([...table.changes({})]).toEqual([...filled().changes({})]);
  });

  test.each(['"key":"key-c"', '"key";"key-a"'])(
    "is restored from a third node if it came from the second: %s",
    async (to) => {
      const comparisonOf = (table: MetadataTable, others: readonly MetadataAntiEntropy[] = []) => {
        const nodes = others.map((other, i) => {
          const compareMetadata = async (compared: Parameters<MetadataAntiEntropy["answer"]>[0]) =>
            other.answer(compared);
          return { uuid: `${i}`, live: true, peer: { member: messengerOf({ compareMetadata }) } };
        });
        const metastore = new MetadataStore(
          stub({ hooks: unwiredNode().metastore, path: ":memory:", clock: { wallMs: () => 0, nowMs: () => 0 } }),
          table,
        );
        const view = () => ({ self: "own", nodes });
        const random = { next: () => 0 };
        return new MetadataAntiEntropy(
          stub({ metastore, replicator: { provides: () => true }, view, random, log: silentLogger() }),
        );
      };
      const second = damaged(filled(), '"key":"key-a"', to);
      const table = fetch(second);
      await comparisonOf(table, [comparisonOf(second), comparisonOf(filled())]).step();
      expect(table.find("docs", "a")?.details.parts).toMatchObject([{ key: "key-a" }]);
    },
  );
});

describe("the object key of a corrupt row", () => {
  const NEW = { id: idOf(9), bucket: "docs", name: "a", expiresMs: null, sizeBytes: 0, details: '{"parts":[]}' };

  test("can be restored from a footer, although the row that has ended is no JSON", () => {
    const ended = filled();
    ended.end(A);
    const table = damaged(ended, '"key":"key-a"', '"key";"key-a"');
    expect(table.transaction(() => table.restore(NEW))).toBe(true);
    expect(shown(table)).toEqual([NEW.id, B]);
  });

  test("has no object to replace while a delete marker supersedes the row", () => {
    const table = filled();
    table.begin(markerOf({ ...NEW, id: idOf(5) }));
    exec(table, `UPDATE versions SET state = 1 WHERE id = '${idOf(5)}'`);
    table.begin(NEW);
    expect(table.find("docs", "a")).toBeNull();
    expect(table.publish(NEW.id)?.replaced).toBeNull();
  });
});
