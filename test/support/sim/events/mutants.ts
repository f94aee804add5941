type Edit = readonly [file: string, from: string, to: string];

const PAGES = "model/metadata/store/events/pages.ts";
const PURGING = "model/metadata/store/events/purging.ts";
const QUEUES = "model/metadata/store/events/queues.ts";

/** The rules of decision 113, each with what happens without it, and the edits that take it out. */
const RULES: ReadonlyArray<readonly [name: string, what: string, ...edits: Edit[]]> = [
  [
    "only-stamps",
    "a row that gets tags is an event again",
    [
      "model/metadata/store/changes.ts",
      "withAttributes(row, attributes, db.nowMs,",
      'withAttributes(row, { ...attributes, born: newStamp(db, "any") }, db.nowMs,',
    ],
  ],
  [
    "stamps-index",
    "a row that has moved to another series counts as sent",
    [PAGES, "AND bucket = ?1 AND", "AND bucket = ?1 AND instr(?2, (SELECT name FROM series WHERE id = series)) AND"],
  ],
  ["backlog-spared", "the rows of a backlog are forgotten", [PURGING, "if (isNeeded(row))", "if (false)"]],
  [
    "spared-by-stamps",
    "a row is forgotten when the cursor has its last change",
    [PURGING, "({ bucket, publicationStamp, endingStamp }: RemovedRow)", "({ bucket, name, number }: RemovedRow)"],
    [PURGING, "[publicationStamp, endingStamp]", '[name + ":" + number.toString(16).padStart(10, "0")]'],
  ],
  [
    "proposal-has-stamps",
    "each decider stamps the rows that it chooses",
    [
      "model/metadata/store/decisions.ts",
      "import { publishedDetails,",
      'import { columnsOf } from "./format/checksum.ts"; import { updatedDetails, publishedDetails,',
    ],
    [
      "model/metadata/store/decisions.ts",
      "of rows) publishOrdered(db, row);",
      "of rows) publishOrdered(db, { ...row, details: updatedDetails(columnsOf(row), { born: newStamp(db, row.bucket) }) });",
    ],
  ],
  [
    "page-awaits-proposal",
    "a cursor passes the stamps of an open proposal",
    ["model/notifications/reader.ts", "slot !== null &&", "false &&"],
  ],
  [
    "born-breaks-ties",
    "two nodes that publish one row each keep their stamp",
    ["model/metadata/store/merge-rule.ts", "compareTexts(a.publicationStamp, b.publicationStamp)", "0"],
  ],
  [
    "ended-breaks-ties",
    "two nodes that expire one row each keep their stamp",
    ["model/metadata/store/merge-rule.ts", "compareTexts(a.endingStamp, b.endingStamp)", "0"],
  ],
  [
    "own-copy-stamped",
    "a node ends its copy of a destroyed version without the stamp",
    [
      "model/metadata/store/versions/amendments.ts",
      '"destroyed", { ending }',
      '"destroyed", { ending: { atMs: ending.atMs, clockReadingsMs: ending.clockReadingsMs } }',
    ],
  ],
  ["marks-expanded", "a page leaves out retired series", [PAGES, "expanded(db, end);", "end;"]],
  [
    "mark-when-covered",
    "a cursor takes a mark in the middle of its series",
    [PAGES, "retired && covers(limits, retired)", "retired"],
  ],
  [
    "pages-settled",
    "an event is sent while only one disk has its change",
    ["model/notifications/reader.ts", "{ what, scope }", "{ what }"],
  ],
  [
    "page-ends-at-settled",
    "a row that can't be settled holds up all earlier events",
    ["model/notifications/reader.ts", "if (!settled) throw error;", "throw error;"],
  ],
  [
    "cursor-after-delivery",
    "a cursor is saved before its events are accepted",
    ["model/notifications/delivery.ts", "doneCount === events.length", "true"],
  ],
  [
    "sender-replaced",
    "no node goes on for a dead sender",
    ["core/async/succession.ts", "if (holder === self) return true;", 'if (holder !== "") return holder === self;'],
  ],
  ["one-sender", "all nodes send", ["core/async/succession.ts", "if (holder === self) return true;", "return true;"]],
  [
    "rule-keeps-cursor",
    "a rule that is written again loses its backlog",
    [QUEUES, "? span :", "? { ...span, since: span.until ? span.since : now } :"],
  ],
  [
    "removed-rule-drains",
    "a removed rule loses its backlog",
    [QUEUES, "...span, until: now", "...span, until: span.since"],
  ],
  [
    "removed-rule-ends",
    "a removed rule gets later events",
    ["model/notifications/delivery.ts", "(!until || hasStamp(until, event.stamp))", "true"],
  ],
  [
    "sequencer-by-time",
    "the sequencer follows the order of rows",
    ["model/metadata/store/events/event.ts", "idAt(publishedMs)", "idAt(publication.order.baseMs)"],
  ],
  [
    "replacing-is-silent",
    "a replaced file is reported as deleted",
    ["model/metadata/store/rows.ts", "replaced: { isDated: false }", "replaced: { isDated: true }"],
  ],
  [
    "marker-ends-silently",
    "the end of a delete marker is reported",
    ["model/metadata/store/rows.ts", "obsolete: { isDated: false }", "obsolete: { isDated: true }"],
  ],
];

export const EVENT_MUTANTS = RULES.map(([name, what, ...edits]) => ({
  name,
  what,
  edits: edits.map(([file, from, to]) => ({ file: `src/${file}`, from, to })),
  hunter: "events" as const,
}));
