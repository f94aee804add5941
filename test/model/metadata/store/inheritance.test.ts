import { importedId } from "../../../../src/model/metadata/foreign-ids.ts";
import type { ObjectAttributes, ObjectDetails, ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { amend, amended } from "../../../../src/model/metadata/store/versions/amendments.ts";
import { inheritedAcl } from "../../../../src/model/metadata/store/versions/inheritance.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";

const KEY = { bucket: "docs", name: "a" };

/** Three metadata tables that exchange changes only when told to. Each write takes a millisecond. */
function openCluster(isVersioned: boolean) {
  const tables = ["a", "b", "c"].map((series) => openTable(":memory:", series));
  const [a, b, c] = tables as [MetadataTable, MetadataTable, MetadataTable];
  let nowMs = 1_000;
  const tick = () => {
    nowMs++;
    for (const table of tables) table.nowMs = nowMs;
    return idAt(nowMs).padEnd(32, "0");
  };
  const rowOf = (details: Partial<ObjectDetails>, location = KEY) => ({
    ...location,
    id: tick(),
    expiresMs: null,
    sizeBytes: 0,
    details: JSON.stringify({ parts: [], sha1: "", modifiedMs: nowMs, ...details }),
  });
  const current = (table: MetadataTable) => table.find(KEY.bucket, KEY.name) as ObjectVersion;
  const publish = (table: MetadataTable, row: ReturnType<typeof rowOf>) => {
    tick();
    table.publish(row.id, row);
    return row.id;
  };
  /** Reads what an upload to a public place inherits, without publishing it yet. */
  const prepare = (table: MetadataTable) => {
    const inherits = { acl: table.lastAclChangeMs(KEY.bucket, KEY.name) };
    return rowOf({ acl: inheritedAcl(current(table)?.details), inherits });
  };
  const overwrite = (table: MetadataTable) => publish(table, prepare(table));
  const set = (table: MetadataTable, attributes: ObjectAttributes, id?: string) => {
    tick();
    return table.setAttributes(id ?? current(table).id, attributes, id === undefined);
  };
  const send = (from: MetadataTable, to: MetadataTable) =>
    to.apply([...from.changes(to.versionVector())], stub({ seen: from.versionVector(), purged: {} })).changedCount;
  const converge = () => {
    for (let round = 0; round < 10; round++) {
      const counts = tables.flatMap((from) => tables.map((to) => (from === to ? 0 : send(from, to))));
      if (counts.every((count) => count === 0)) return;
    }
    throw new Error("the nodes keep changing rows");
  };
  const destroy = (table: MetadataTable, id: string) => {
    const result = amended(table, id, { kind: "destroy", mayBypass: false }, nowMs);
    if (typeof result === "object" && "id" in result) amend(table, result);
  };
  const acls = () => tables.map((table) => current(table).details.acl);

  const versioning = { metadata: { settings: '{"versioning":"Enabled"}' } };
  if (isVersioned) publish(a, rowOf(versioning, { bucket: "", name: "bucket-versioning/docs" }));
  const first = overwrite(a);
  converge();
  const writes = { rowOf, prepare, publish, overwrite, set, destroy, tick };
  return { a, b, c, tables, first, current, send, converge, acls, ...writes };
}

const ALL_PRIVATE = ["private", "private", "private"];
const NONE_PRIVATE = [undefined, undefined, undefined];

describe.each([false, true])("with versioning %s", (isVersioned) => {
  test("an overwrite stays private if PutObjectAcl comes between its read and its publication", () => {
    const { a, prepare, publish, set, current } = openCluster(isVersioned);
    const upload = prepare(a);
    set(a, { acl: "private" });
    publish(a, upload);
    expect(current(a)).toMatchObject({ id: upload.id, details: { acl: "private" } });
  });

  test("PutObjectAcl reaches the last of any number of overwrites that have missed it", () => {
    const { a, b, overwrite, set, converge, acls } = openCluster(isVersioned);
    for (let count = 0; count < 100; count++) overwrite(a);
    set(b, { acl: "private" });
    converge();
    expect(acls()).toEqual(ALL_PRIVATE);
  });

  test("a public-read that arrives late does not publish an overwrite that has not seen it", () => {
    const { a, b, overwrite, set, converge, acls } = openCluster(isVersioned);
    set(a, { acl: "private" });
    converge();
    set(b, { acl: "public-read" });
    overwrite(a);
    converge();
    expect(acls()).toEqual(ALL_PRIVATE);
  });

  test("an overwrite does not inherit a private that was lifted before it", () => {
    const { a, b, overwrite, set, converge, acls } = openCluster(isVersioned);
    set(a, { acl: "private" });
    converge();
    set(b, { acl: "public-read" });
    converge();
    overwrite(a);
    converge();
    expect(acls()).toEqual(NONE_PRIVATE);
  });

  test("an overwrite stays private after an overlapping rollback to a private version", () => {
    const { a, b, rowOf, publish, overwrite, converge, acls } = openCluster(isVersioned);
    publish(b, rowOf({ acl: "private" }));
    overwrite(a);
    converge();
    expect(acls()).toEqual(ALL_PRIVATE);
  });

  test("an upload after a deletion inherits nothing from a late PutObjectAcl", () => {
    const { a, b, tick, overwrite, set, converge, acls } = openCluster(isVersioned);
    a.putDeleteMarker(KEY.bucket, KEY.name, tick());
    overwrite(a);
    set(b, { acl: "private" });
    converge();
    expect(acls()).toEqual(NONE_PRIVATE);
  });

  test("a copy onto itself gets the tags that were set meanwhile, and a plain overwrite does not", () => {
    const { a, b, rowOf, publish, overwrite, set, converge, current } = openCluster(isVersioned);
    publish(a, rowOf({ inherits: { tags: current(a).publication.atMs } }));
    set(b, { tags: { state: "new" } });
    converge();
    expect(current(a).details.tags).toEqual({ state: "new" });

    overwrite(a);
    set(b, { tags: { state: "newer" } });
    converge();
    expect(current(a).details.tags).toBeUndefined();
  });

  test("a row that a rebuild inserts into the past does not hide the current version", () => {
    const { a, rowOf, overwrite, converge, acls } = openCluster(isVersioned);
    const found = rowOf({ acl: "private", isVersioned: isVersioned || undefined });
    overwrite(a);
    a.restore(found);
    converge();
    expect(acls()).toEqual(NONE_PRIVATE);
  });

  test("in any order of overwrites and messages, one PutObjectAcl leaves the object private on all nodes", () => {
    for (let seed = 1; seed <= 15; seed++) {
      const { tables, overwrite, set, send, converge, acls, current } = openCluster(isVersioned);
      const random = new SeededRandom(seed);
      const any = () => tables[Math.floor(random.next() * tables.length)] as MetadataTable;
      const aclStep = Math.floor(random.next() * 12);
      for (let step = 0; step < 12; step++) {
        if (step === aclStep) set(any(), { acl: "private" });
        else if (random.next() < 0.5) overwrite(any());
        else send(any(), any());
      }
      converge();
      expect({ seed, acls: acls() }).toEqual({ seed, acls: ALL_PRIVATE });
      expect(new Set(tables.map((table) => JSON.stringify(current(table).details))).size).toBe(1);
    }
  });
});

describe("an earlier version", () => {
  test.each([
    { inherited: "private", changed: "public-read", acls: ALL_PRIVATE },
    { inherited: "public-read", changed: "private", acls: NONE_PRIVATE },
  ] as const)("that is made $changed by its id leaves its heir alone", ({ inherited, changed, acls: expected }) => {
    const { a, b, first, overwrite, set, converge, acls } = openCluster(true);
    set(a, { acl: inherited });
    overwrite(a);
    converge();
    set(b, { acl: changed }, first);
    converge();
    expect(acls()).toEqual(expected);
  });

  test("that is changed by its id does not hide an earlier PutObjectAcl from an overwrite", () => {
    const { a, b, first, overwrite, set, converge, acls } = openCluster(true);
    overwrite(a);
    converge();
    set(b, { acl: "private" });
    set(a, { acl: "private" }, first);
    overwrite(a);
    converge();
    expect(acls()).toEqual(ALL_PRIVATE);
  });

  test.each(["private", "public-read"] as const)(
    "that is made %s by its id does not hide an overlapping private from its heirs, in any order of the messages",
    (acl) => {
      for (let seed = 1; seed <= 15; seed++) {
        const { a, b, tables, first, overwrite, set, send, converge, acls } = openCluster(true);
        const random = new SeededRandom(seed);
        const any = () => tables[Math.floor(random.next() * tables.length)] as MetadataTable;
        set(b, { acl: "private" });
        const second = overwrite(a);
        overwrite(a);
        for (const id of [first, second]) set(a, { acl }, id);
        for (let step = 0; step < 4; step++) send(any(), any());
        converge();
        expect({ seed, acls: acls() }).toEqual({ seed, acls: ALL_PRIVATE });
        for (const id of [first, second]) {
          expect(new Set(tables.map((table) => JSON.stringify(table.version(id)?.details))).size).toBe(1);
          expect(a.version(id)).toMatchObject({ details: { acl } });
        }
      }
    },
  );

  test.each(["private", "public-read"] as const)(
    "that is made %s by its id does not hide an overlapping private, although each node learns of that before it has both rows",
    (acl) => {
      const { a, b, tables, first, overwrite, set, send, converge, acls } = openCluster(true);
      const c = tables[2] as MetadataTable;
      set(b, { acl: "private" });
      set(c, { acl }, first);
      overwrite(a);
      send(c, a);
      send(c, b);
      converge();
      expect(acls()).toEqual(ALL_PRIVATE);
    },
  );

  test("that is deleted by its id leaves its heir private", () => {
    const { a, rowOf, publish, overwrite, set, destroy, converge, acls } = openCluster(true);
    set(a, { acl: "public-read" });
    const source = publish(a, rowOf({ acl: "private" }));
    overwrite(a);
    destroy(a, source);
    set(a, { tags: {} });
    converge();
    expect(acls()).toEqual(ALL_PRIVATE);
  });

  test("refuses a change that was meant for the current version, so that the request looks again", () => {
    const { a, first, overwrite } = openCluster(true);
    overwrite(a);
    expect(a.setAttributes(first, { acl: "private" }, true)).toBe(false);
  });
});

test("a version keeps a later ACL when a node that has missed it publishes the version again", () => {
  const { a, b, first, set, converge, acls } = openCluster(false);
  set(b, { acl: "private" });
  a.replaceParts(first, [], []);
  converge();
  expect(acls()).toEqual(ALL_PRIVATE);
});

test("an import can change the attributes of its version again, because its changes get no real time", () => {
  const table = Object.assign(openTable(":memory:", "own"), { nowMs: 2 ** 41 });
  const id = importedId(KEY, "foreign");
  const row = { ...KEY, id, expiresMs: null, sizeBytes: 0, details: '{"parts":[],"sha1":"","modifiedMs":1}' };
  table.begin(row);
  table.placeImported(row, { shownMs: 2 ** 40, isVersioned: true, foreignId: "foreign" }, {});
  const target = { id, bucket: KEY.bucket, since: {}, certainMs: 0 };
  expect(table.amendImported(target, { tags: { run: "1" } })).toBeNull();
  expect(table.amendImported(target, { tags: { run: "2" } })).toBeNull();
});
