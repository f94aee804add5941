/**
 * A request costs what it returns, so no statement may scan or sort what grows with the store. The statements come from
 * the source text. Those that are assembled at run time must also occur in `runAssembledStatements`. No database has
 * statistics, so SQLite chooses the same plans for an empty table as for a large one.
 */

import { DatabaseSync } from "node:sqlite";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { importedId } from "../../../../src/model/metadata/foreign-ids.ts";
import { SYSTEM_BUCKET } from "../../../../src/model/metadata/object-version.ts";
import { DELETED_BUCKETS_ROW } from "../../../../src/model/metadata/store/bucket-deletions.ts";
import { purgedEvents } from "../../../../src/model/metadata/store/events/purged-events.ts";
import { markerOf } from "../../../../src/model/metadata/store/format/codec.ts";
import * as predicates from "../../../../src/model/metadata/store/format/predicates.ts";
import { NONCURRENT_TOTALS } from "../../../../src/model/metadata/store/format/schema.ts";
import * as storedRow from "../../../../src/model/metadata/store/format/stored-row.ts";
import * as order from "../../../../src/model/metadata/store/order.ts";
import { addTombstone } from "../../../../src/model/metadata/store/tombstones.ts";
import { amended } from "../../../../src/model/metadata/store/versions/amendments.ts";
import { noneSpared } from "../../../support/fakes/unwired.ts";
import { inOneLine, statementsIn } from "../../../support/metadata/sql-in-source.ts";
import { WrittenTable } from "../../../support/metadata/written-table.ts";

/** The places that may scan or sort, with the number of such steps in their plans. */
const JUSTIFIED: readonly { readonly why: string; readonly places: Record<string, number> }[] = [
  {
    why: "No index has blob hashes. It runs in steps, and only if a footer is unreadable.",
    places: { "blob-references.ts ROWS_AFTER": 1 },
  },
  {
    why: "A backup and the SQL index read all objects, in steps.",
    places: {
      "backup-listing.ts changedObjects": 1,
      "lists.ts ALL": 1,
      "lists.ts idAhead": 1,
      "lists.ts liveIds": 1,
    },
  },
  {
    why: "The writer thread repairs a damaged database.",
    places: { "changes.ts dropCorrupt": 1, "changes.ts recount": 2 },
  },
  {
    why: "They stop after the first rows.",
    places: {
      "application.ts endBacklog": 1,
      "application.ts firstProgress": 1,
      "application.ts listSeenRows": 1,
      "changes.ts shrink": 1,
      "clean-up-marks.ts hasMarks": 1,
      "gc.ts endDeleteMarkers": 1,
      "horizons.ts bornMs": 1,
      "tombstones.ts hasTombstones": 1,
    },
  },
  {
    why: "It reads the rows that wait for garbage collection, and only while the node lacks a master key that rows have.",
    places: { "needed-keys.ts countUnreachable": 1 },
  },
  { why: "Only rows from a wrong clock have ids in the future.", places: { "horizons.ts correctPast": 1 } },
  { why: "A quota counts the parts of all open uploads in its bucket.", places: { "lists.ts unfinishedBytes": 1 } },
  { why: "It is only the beginning of other statements.", places: { "current-version.ts RANKED": 1 } },
];

/** These have a few rows for each bucket, encryption key or start of a node. */
const SMALL_TABLE = /^\w+ (totals|totals_copy|purged_events|key_uses|series|state|tokens|sqlite_schema)\b/;
const NO_TABLE = /VIRTUAL TABLE|CONSTANT ROW|\(subquery-\d+\)/;

/** An object key has about one live row, and one noncurrent null version. */
const FEW_ROWS = /INDEX (live|kept_null) \(bucket=\? AND name=\?\)/;

/** SQLite calls these searches, but they may read the whole table, or all rows of a bucket or state. */
const RANGE_OF_IDS = /^SEARCH \w+ USING PRIMARY KEY \(id[<>]/;
const WIDE_SEARCH = /^SEARCH [^(]*(\((bucket|removed|series)[=<>]\?( AND bucket<\?)?\))?$/;

const written = new WrittenTable();
const { table } = written;
const inSource = statementsIn("src/model/metadata/**/*.ts", {
  ...predicates,
  ...storedRow,
  ...order,
  SYSTEM_BUCKET,
  NONCURRENT_TOTALS,
});
const isAssembled = ({ sql }: { sql: string }) => sql.includes("${");
let prepared: string[];
let executed: string[];

function runAssembledStatements(): void {
  table.retire("retired-1", {});
  written.enableVersioning("versioned");
  for (const bucket of ["docs", "versioned", "cockatiel"]) {
    for (const name of "aaaaabbb") written.put(name, bucket);
    written.delete("a", bucket);
    written.put("b", bucket, { acl: "private", inherits: { acl: 0 } });
    runListings(bucket);
  }
  runBackgroundWork();
  runImport();
  runReplication();
}

function runImport(): void {
  const location = { bucket: "imported", name: "a" };
  const id = importedId(location, "foreign");
  written.enableVersioning(location.bucket);
  table.placeImported(markerOf({ ...location, id }), { shownMs: 1, isVersioned: true, foreignId: "foreign" }, {});
  table.importedVersions(location, {});
  table.hasForgottenDeletions(location.bucket, {});
  table.removeImported({ id, bucket: location.bucket, since: {}, certainMs: 0 });
}

function runListings(bucket: string): void {
  const page = { limit: 9 };
  table.list(bucket, { limit: 0 });
  for (const withEnded of [true, false])
    table.listVersions(bucket, { ...page, withEnded, below: { name: "a", id: "null" } });
  table.countVersions(bucket, "", 9);
  for (const kind of ["current", "noncurrent", "ended"] as const) Array.from(table.sizeRows(kind, bucket, ""));
  table.listDeleted(bucket, page);
  table.listReplaced(bucket, page);
  table.listAt(bucket, { ...page, atMs: 0 });
  for (const ttlSeconds of [null, 1]) table.listChanges(bucket, { ...page, atMs: 0, ttlSeconds });
  table.deletedVersion(bucket, "a");
  table.lastEnded(bucket);
  table.hasDeleteMarker(bucket, "a");
  table.hasNullVersion(bucket, "none");
  table.uploads(bucket);
  table.unfinishedBytes(bucket, "");
  table.claimNames();
  table.recordPageEnd("a", "b");
  table.buckets();
  table.countEvents(bucket, {}, 9);
  table.lastEvent(bucket, "own", 9);
  table.eventPage(bucket, {}, table.versionVector(), 9);
  for (const hasHistory of [true, false]) table.areCovered({ bucket, prefix: "", hasHistory: () => hasHistory }, {});
}

function runBackgroundWork(): void {
  const uploadId = written.begin("upload");
  amended(table, written.put("alone"), { kind: "destroy", mayBypass: false, onlyIf: "alone" }, 0);
  table.end(written.put("record", SYSTEM_BUCKET));
  const { nowMs } = table;
  table.liveIds("", 9);
  written.put("encrypted", "docs", { encryption: { key: "retired" } });
  table.neededKeys(nowMs, () => false);
  table.currentById("");
  Array.from(table.endedBlobs());
  Array.from(table.bansSince({}));
  table.countUnremoved();
  table.ended(nowMs, nowMs, 9, noneSpared);
  table.endedParts(uploadId);
  for (const coversLegacyObjects of [true, false]) table.expired("docs", { untilMs: 0, coversLegacyObjects }, 9);
  table.correctPast("all");
  table.countInPlace({ bucket: "docs", name: "" });
  table.beginRemovalByIds([uploadId], {});
  table.beginRemoval(0, 99, nowMs);
  table.endRemoval(table.beginRemoval(nowMs, 99).map(({ id }) => id));
  table.purge(nowMs, table.versionVector(), 9);
  table.enterRun({ id: 1, begunMs: 0, olderThanMs: 0, members: "", removals: "" }, "");
  addTombstone(table, keyOfBytes(Buffer.from("collected")), { run: 1, memberCount: 1 });
  table.hasOldDeletions(nowMs);
  table.forgetOldDeletions(nowMs, 9);
}

function runReplication(): void {
  purgedEvents(table);
  const first = { bucket: "", name: "" };
  table.page(first, 9, first);
  for (const version of table.page(first, 99).versions) table.isDamaged(version);
  const deletion = { metadata: { buckets: JSON.stringify([{ id: "0" }]) } };
  written.put(`${DELETED_BUCKETS_ROW}docs`, SYSTEM_BUCKET, deletion);
  const peer = new WrittenTable().table;
  for (const { versions, end } of table.answer({}, 0)) {
    if (end) peer.apply(versions, end);
  }
}

function statementsOfTriggers(): string[] {
  const triggers = table.all<{ sql: string }>("SELECT sql FROM sqlite_schema WHERE type = 'trigger'");
  return triggers.flatMap(({ sql }) =>
    sql
      .slice(sql.indexOf("BEGIN") + "BEGIN".length)
      .split(";")
      .slice(0, -1),
  );
}

/** Returns the steps of a statement's plan whose cost grows with the store. */
function costlySteps(sql: string): string[] {
  const outsideOfTrigger = sql.replace(/\b(new|old)\.\w+/g, "?");
  const steps = table.all<{ detail: string }>(`EXPLAIN QUERY PLAN ${outsideOfTrigger}`).map(({ detail }) => detail);
  const readsOneEnd = /^SELECT (min|max)\(\w+\)/.test(sql);
  return steps.filter((step, i) => {
    const previous = steps[i - 1] ?? "";
    if (step.includes("TEMP B-TREE")) return !FEW_ROWS.test(previous) && !SMALL_TABLE.test(previous);
    if (SMALL_TABLE.test(step) || NO_TABLE.test(step)) return false;
    if (/^SCAN |AUTOMATIC/.test(step)) return true;
    if (RANGE_OF_IDS.test(step)) return !readsOneEnd;
    return WIDE_SEARCH.test(step) && !readsOneEnd && !sql.includes(" LIMIT ");
  });
}

/** Of the statements in the source that match, the most specific one counts. */
function placeOf(sql: string): string {
  const matching = inSource.filter(({ pattern }) => pattern.test(sql));
  return matching.sort((a, b) => b.pattern.source.length - a.pattern.source.length)[0]?.place ?? sql;
}

beforeAll(() => {
  const prepare = jest.spyOn(DatabaseSync.prototype, "prepare");
  runAssembledStatements();
  prepared = prepare.mock.calls.map(([sql]) => inOneLine(sql));
  executed = [...prepared, ...statementsOfTriggers().map(inOneLine)];
  prepare.mockRestore();
  // A listing of changes has a temporary table while it runs.
  const listing = table.listForBackup({ since: table.purged(), withNoncurrent: true });
  listing.next();
  listing.next();
});
afterAll(() => table.close());

test("runAssembledStatements runs every statement that is assembled at run time", () => {
  const missed = inSource.filter(isAssembled).filter(({ pattern }) => !executed.some((sql) => pattern.test(sql)));
  expect(missed.map(({ place, sql }) => `${place}: ${sql}`)).toEqual([]);
});

test("every statement that was run is found in the source", () => {
  const queries = prepared.filter((sql) => !/^(PRAGMA|BEGIN|COMMIT)/.test(sql));
  expect(queries.filter((sql) => placeOf(sql) === sql)).toEqual([]);
});

test("only the justified statements scan or sort a table that grows", () => {
  const constant = inSource.filter((statement) => !isAssembled(statement)).map(({ sql }) => sql);
  const found: Record<string, number> = {};
  for (const sql of new Set([...constant, ...executed])) {
    const { length } = costlySteps(sql);
    if (length > 0) found[placeOf(sql)] = (found[placeOf(sql)] ?? 0) + length;
  }
  expect(found).toEqual(Object.assign({}, ...JUSTIFIED.map(({ places }) => places)));
});

test.each([
  "SELECT * FROM versions WHERE size = 5 LIMIT 1",
  "SELECT * FROM versions WHERE state = 0 AND bucket = ? ORDER BY id",
  "SELECT count(*) FROM versions WHERE state = 1 AND bucket = ?",
  "SELECT * FROM versions WHERE state = 2 AND removed = 0 AND bucket = ? AND name = ? ORDER BY size LIMIT 1",
])("recognizes the cost of %s", (sql) => {
  expect(costlySteps(sql)).not.toEqual([]);
});
