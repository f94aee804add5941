import type { Json } from "../../../../src/dht/peer/protocol.ts";
import {
  parseCompared,
  parseMetadataAnswer,
  parseMetadataComparison,
  parseMetadataQuery,
} from "../../../../src/model/metadata/protocol/metadata-protocol.ts";

const LISTED_MAX_COUNT = 1_001;
const QUERY = {
  member: "a",
  lacksNames: false,
  seen: { x: 1 },
  kind: "list",
  bucket: "docs",
  prefix: "",
  delimiter: "/",
  from: "",
  limit: 1,
};
const FILE = { id: "1", bucket: "docs", name: "a", changedMs: 1, expiresMs: null, sizeBytes: 2, details: "{}" };
const ANSWER = { files: [FILE, { ...FILE, expiresMs: 5 }], folders: ["b/"], next: null, last: "b/" };
const PLACE = { bucket: "docs", name: "a" };
const COMPARISON = { after: PLACE, until: null, digest: "d" };

/** As it arrives: without what JSON does not have. */
const sent = (value: object) => JSON.parse(JSON.stringify(value)) as Json;

test("questions about names and their answers arrive as they were sent", () => {
  for (const kind of ["file", "list", "deleted"]) {
    expect(parseMetadataQuery(sent({ ...QUERY, kind, limit: LISTED_MAX_COUNT }))).toEqual({
      ...QUERY,
      kind,
      limit: LISTED_MAX_COUNT,
    });
  }
  for (const next of [null, "c"]) expect(parseMetadataAnswer(sent({ ...ANSWER, next }))).toEqual({ ...ANSWER, next });
  for (const until of [null, PLACE])
    expect(parseMetadataComparison(sent({ ...COMPARISON, until }))).toEqual({ ...COMPARISON, until });
  expect(parseCompared({ versions: null })).toBeNull();
  expect(parseCompared({ versions: [] })).toEqual([]);
});

test.each<[string, (json: Json) => unknown, object]>([
  ["kind", parseMetadataQuery, { ...QUERY, kind: "other" }],
  ["limit", parseMetadataQuery, { ...QUERY, limit: 0 }],
  ["limit", parseMetadataQuery, { ...QUERY, limit: LISTED_MAX_COUNT + 1 }],
  ["files", parseMetadataAnswer, { ...ANSWER, files: {} }],
  ["files", parseMetadataAnswer, { ...ANSWER, files: Array(LISTED_MAX_COUNT + 1).fill(FILE) }],
  ["folders", parseMetadataAnswer, { ...ANSWER, folders: [1] }],
  ["versions", parseCompared, {}],
  ["versions", parseCompared, { versions: Array(2_001).fill({}) }],
])("rejects malformed %s", (what, parse, json) => {
  expect(() => parse(sent(json))).toThrow(`metadata: ${what} is malformed`);
});

test("a node that does not say whether it lacks names is no witness", () => {
  expect(parseMetadataQuery(sent({ ...QUERY, lacksNames: undefined })).lacksNames).toBe(true);
});

test("accepts questions and answers at their limits", () => {
  const version = { ...FILE, id: "a".repeat(32), state: "live", series: "s", number: 1 };
  expect(parseMetadataQuery(QUERY)).toEqual(QUERY);
  expect(parseMetadataAnswer({ ...ANSWER, files: Array(1_001).fill(FILE) }).files).toHaveLength(1_001);
  expect(parseCompared({ versions: Array(2_000).fill(version) })).toHaveLength(2_000);
});
