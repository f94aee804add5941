import { fileIn, sealedKeyIn, settingsIn, stateIn } from "../../../src/api/schemas/restore-line.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

const RULE = { origins: ["*"], methods: ["GET"], headers: [], exposed: [] };

test.each<[string, (given: unknown) => unknown, object, Record<string, unknown[]>]>([
  [
    "settings",
    settingsIn,
    { ...DEFAULTS, ttlSeconds: 0, cors: [RULE, { ...RULE, maxAgeSeconds: null }], tags: { a: "b" } },
    {
      ttlSeconds: [-1, 0.5, "1", undefined],
      cors: [{}, [null], [{}]],
      acl: ["all"],
      tags: [[], "a", { a: 1 }],
      publicPrefixes: [[1]],
    },
  ],
  [
    "a file",
    fileIn,
    {
      bucket: "b",
      name: "n",
      expiresMs: null,
      partBytes: [0],
      sha1: "",
      type: null,
      modifiedMs: 1,
      headers: { a: "b" },
      metadata: {},
      acl: "public-read",
    },
    { sha1: ["abc", []], headers: [null, { "a b": "c" }, { a: "\n" }], etag: [null] },
  ],
  [
    "a key",
    sealedKeyIn,
    { name: "n", id: "i", right: "read", buckets: null, createdMs: 1, sealed: {} },
    { right: ["all"], createdMs: [-1, Number.MAX_SAFE_INTEGER] },
  ],
  ["a state", stateIn, { id: "a", state: "failed" }, { id: ["", 1], state: ["lost"], problems: [null] }],
])("accepts %s only if each field is valid", (_what, parse, valid, invalid) => {
  expect(parse(valid)).toEqual(valid);
  expect(outcomeOf(() => parse(null))).toBe("BAD_REQUEST");
  expect(() => parse({ ...valid, constructor: 1 })).toThrow("the field constructor is");
  for (const [name, values] of Object.entries(invalid)) {
    for (const value of values)
      expect([name, outcomeOf(() => parse({ ...valid, [name]: value }))]).toEqual([name, "BAD_REQUEST"]);
  }
});
