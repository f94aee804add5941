import { parseOverview } from "../../../../src/api/schemas/overview.ts";
import {
  covers,
  parseChangesPart,
  parseChangesRequest,
  parseConditionalChange,
} from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { reportOf } from "../../../support/fakes/surveys.ts";
import { HEADER } from "../../../support/metadata/header.ts";

const VERSION = {
  id: "a".repeat(32),
  bucket: "b",
  name: "n",
  state: "gone",
  expiresMs: 5,
  sizeBytes: 0,
  details: "{}",
  series: "s",
  number: 1,
};
const PROGRESS = { done: 0, of: 1, secondsLeft: null };
const NOTICE = { level: "bad", text: "t", code: "c", summary: "t", remedy: null };
const END = { seen: {}, purged: { a: 1 }, isComplete: true, wallMs: 1, lacksNames: false, hasLease: true };

test.each<[string, (given: Record<string, unknown>) => unknown, object, Record<string, unknown[]>]>([
  [
    "a version",
    (version: object) => parseChangesPart({ versions: [version] }).versions[0],
    VERSION,
    { id: ["a"], name: [1], state: ["lost"], expiresMs: [0.5, undefined] },
  ],
  [
    "a request",
    parseChangesRequest,
    { member: "m", seen: { a: 0 }, wallMs: 1, lacksNames: true, header: HEADER },
    { seen: [null, [], 1, { a: -1 }, { a: 0.5 }], header: [undefined, { ...HEADER, roles: { a: "other" } }] },
  ],
  [
    "a condition",
    parseConditionalChange,
    { bucket: "b", name: "n", expected: "present", id: null, from: "f" },
    { id: [1] },
  ],
  [
    "changes",
    parseChangesPart,
    { versions: Array(200).fill(VERSION), end: END },
    { versions: [{}, Array(201).fill(VERSION)], end: [{}] },
  ],
  [
    "an overview",
    parseOverview,
    {
      freeBytes: 0,
      totalBytes: null,
      replicas: 1,
      repair: PROGRESS,
      scrub: { ...PROGRESS, lastPassAgeSeconds: null, dueSeconds: 1 },
      traffic: { end: 1, steps: [[1]] },
      notices: [NOTICE],
      report: reportOf(),
    },
    {
      version: ["<b>"],
      storedBytes: ["1"],
      repair: Object.keys(PROGRESS).map((name) => ({ ...PROGRESS, [name]: "1" })),
      scrub: [null],
      traffic: [{ steps: [] }, { end: 1 }, { end: 1, steps: [1] }, { end: 1, steps: [["1"]] }],
      notices: [null, [{ level: "bad" }], [{ ...NOTICE, level: "x" }]],
      report: [undefined],
    },
  ],
])("accepts %s only if each field is valid", (_what, parse, valid, invalid) => {
  expect(parse({ ...valid })).toEqual(valid);
  for (const [name, values] of Object.entries(invalid)) {
    for (const value of values) expect(() => parse({ ...valid, [name]: value })).toThrow(/malformed|invalid overview/);
  }
});

test("a node has the changes of another if it has seen as much of each series", () => {
  expect(covers({ a: 2 }, { a: 2, b: 0 })).toBe(true);
  expect(covers({ a: 2 }, { a: 3 })).toBe(false);
  expect(covers({}, { b: 1 })).toBe(false);
});

test("a node may have seen 100,000 series", () => {
  const parse = (count: number) => () =>
    parseChangesRequest({ member: "m", seen: { ...Array(count).fill(1) }, wallMs: 1, header: HEADER });
  expect(parse(100_000)).not.toThrow();
  expect(parse(100_001)).toThrow("malformed: seen");
});
