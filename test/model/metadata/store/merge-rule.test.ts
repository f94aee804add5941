import type { VersionRecord } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { liveColumnsOf } from "../../../../src/model/metadata/store/format/codec.ts";
import {
  publishedDetails,
  withAttributes,
  withEnding,
} from "../../../../src/model/metadata/store/format/details-updates.ts";
import {
  ABORTED,
  GONE,
  LIVE,
  MARKER_SIZE,
  NONCURRENT,
  OPEN,
  UNFINISHED,
} from "../../../../src/model/metadata/store/format/stored-row.ts";
import { mergeRows, type RowCopy, supersedes } from "../../../../src/model/metadata/store/merge-rule.ts";
import { idAt } from "../../../../src/model/metadata/store/order.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";

const ID = idAt(9).padEnd(32, "0");

/** How release 0.5 ranks the copies of a row. A mixed cluster converges only if all nodes agree, so never edit it. */
function releasedRank(row: string) {
  const field = (path: string, fallback = "0") => `ifnull(${row}.details ->> '$.${path}', ${fallback})`;
  const progress = [
    field("nonce", "''"),
    `max(${field("setMs.retention")}, ${field("setMs.legalHold")})`,
    `CASE WHEN ${row}.state = 0 OR ${row}.size = -3 THEN 0 ELSE ${field("shownMs", "1")} END`,
    field("born", "''"),
    `iif(${row}.state = 7, 1, ${row}.state)`,
    field("setMs.acl"),
    field("setMs.tags"),
    field("usedMs"),
    `iif(${row}.state = 2, -${row}.changed_ms, 0)`,
    field("ended", "''"),
  ];
  return { progress: `(${progress.join()})`, content: `(${row}.size <> -2, ${field("modifiedMs")}, ${row}.size)` };
}

const COPY = "(SELECT ? AS state, ? AS changed_ms, ? AS size, ? AS details)";
const RELEASED_RULE = `SELECT 1 FROM ${COPY} AS a, ${COPY} AS b
  WHERE ${releasedRank("a").progress} > ${releasedRank("b").progress}
    OR (a.state = 0 AND b.state = 0 AND ${releasedRank("a").content} > ${releasedRank("b").content})`;

function randomFields(random: SeededRandom) {
  const pick = <T>(...values: T[]) => values[Math.floor(random.next() * values.length)] as T;
  const time = () => pick(undefined, 1, 2, 10);
  const text = () => pick(undefined, "a", "b");
  return {
    state: pick(OPEN, LIVE, GONE, NONCURRENT),
    changed_ms: pick(1, 2),
    size: pick(ABORTED, UNFINISHED, MARKER_SIZE, 0, 5),
    acl: time(),
    tags: time(),
    retention: time(),
    legalHold: time(),
    shownMs: time(),
    usedMs: time(),
    modifiedMs: time(),
    nonce: text(),
    born: text(),
    ended: text(),
  };
}

function copyWith(fields: ReturnType<typeof randomFields>): RowCopy {
  const { state, changed_ms, size, acl, tags, retention, legalHold, ...others } = fields;
  const details = JSON.stringify({ ...others, setMs: { acl, tags, retention, legalHold } });
  return { id: ID, state, changed_ms, size, details };
}

test("a copy supersedes another exactly if it does on a node of release 0.5", () => {
  const random = new SeededRandom(1);
  const table = openTable(":memory:", "a");
  const valuesOf = (copy: RowCopy) => [copy.state, copy.changed_ms, copy.size, copy.details];
  const disagreements = [];
  for (let i = 0; i < 10_000; i++) {
    // The copies differ in only a few fields, so that each tie-breaker is reached.
    const fields = randomFields(random);
    const changes = Object.entries(randomFields(random)).filter(() => random.next() < 0.25);
    const offered = copyWith({ ...fields, ...Object.fromEntries(changes) });
    const stored = copyWith(fields);
    const expected = table.get(RELEASED_RULE, ...valuesOf(offered), ...valuesOf(stored)) !== undefined;
    if (supersedes(offered, stored) !== expected) disagreements.push({ offered, stored, expected });
  }
  table.close();
  expect(disagreements.slice(0, 3)).toEqual([]);
});

describe("a peer's copy of a protected version", () => {
  const pending = { id: ID, bucket: "docs", name: "a", expiresMs: null, sizeBytes: 0, details: '{"parts":[]}' };
  const published = { ...pending, details: publishedDetails(pending, { atMs: 9, isVersioned: true }) };
  const own = { ...liveColumnsOf(published, 9), removed: 0 };
  const theirs: VersionRecord = { ...published, state: "live", series: "b", number: 1 };

  test("never replaces a published one if it is corrupt, but reports its deletion", () => {
    expect(mergeRows(own, theirs, false)).toEqual({ action: "ignore" });
    expect(mergeRows(own, { ...theirs, state: "gone" }, false)).toEqual({ action: "end" });
  });

  test("fills a gap although it is corrupt, unless its size is inflated", () => {
    expect(mergeRows(undefined, theirs, false)).toMatchObject({ action: "offer", state: "live" });
    expect(mergeRows(undefined, { ...theirs, sizeBytes: 8 }, false)).toEqual({ action: "ignore" });
  });

  test("ends the version only if the end is dated", () => {
    const details = withEnding(own, { atMs: 10, clockReadingsMs: undefined, eventStamp: undefined });
    expect(mergeRows(own, { ...theirs, state: "gone" }, true)).toMatchObject({ state: "live" });
    expect(mergeRows(own, { ...theirs, state: "gone", details }, true)).toMatchObject({ state: "gone" });
  });

  test("adds its ACL to the local tags", () => {
    const tagged = { ...own, details: withAttributes(own, { tags: { a: "1" } }, 10) };
    const details = withAttributes(own, { acl: "private" }, 11);
    expect(mergeRows(tagged, { ...theirs, details }, true)).toEqual({
      action: "combine",
      details: withAttributes(tagged, { acl: "private" }, 11),
    });
  });
});
