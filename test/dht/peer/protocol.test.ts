import * as fc from "fast-check";
import { HAS_KEYS_MAX_COUNT, MEMBERS_MAX_COUNT } from "../../../src/core/limits.ts";
import {
  deriveNodeSecret,
  GO_POINTS,
  GO_REPLICATION,
  PATH,
  parseBaseUrl,
  parseJsonObject,
  parseNodeId,
  parseNodeInfo,
} from "../../../src/dht/peer/protocol.ts";
import { parseHasRequest, parseStatuses } from "../../../src/dht/peer/repair-protocol.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";

const badRequest = expect.objectContaining({ code: "BAD_REQUEST" });
const KEY = `sha1:${"a".repeat(40)}`;
const json = (value: unknown) => parseJsonObject(JSON.stringify(value));

describe("node info", () => {
  test("is decoded to what was encoded", () => {
    const said = nodeInfoOf("a", {
      known_store: "s",
      neighbors: [{ uuid: "b", base_url: "http://b:1", store: "", replication: 2 }],
    });
    expect(parseNodeInfo(json(said))).toEqual(said);
  });

  test("of a Go node is accepted: missing fields have the values of a Go node, additional ones are ignored", () => {
    const fromGo = {
      uuid: "fb78e738-9ad7-4648-b8d1-3382b1a6ed13",
      base_url: "http://go.example:8080/",
      writeable: true,
      secret: "in-clear",
      neighbors: null,
      bird_names: ["wren"],
    };
    const parsed = parseNodeInfo(json(fromGo));
    expect(parsed).toEqual({
      uuid: fromGo.uuid,
      base_url: "http://go.example:8080",
      writeable: true,
      version: "unknown",
      store: "",
      start_nonce: "",
      started_ms: 0,
      joined: true,
      incomplete: false,
      draining: false,
      replication: GO_REPLICATION,
      write_quorum: 1,
      least_replicas: 1,
      max_replication: 4,
      points: GO_POINTS,
      free_bytes: null,
      neighbors: [],
      gossip_address: "",
      zone: "",
      placement: "",
      has_data: false,
      seeds: [],
      access_keys: "",
    });
    expect(GO_POINTS).toBe(16);
  });

  test("of a Go node means that it acknowledges single replicas", () => {
    expect(parseNodeInfo(json({ uuid: "a", base_url: "http://a" })).replication).toBe(1);
  });

  test("of an older Go node with neighbors and dates is accepted", () => {
    const neighbor = { uuid: "b", base_url: "http://b:1/", writeable: true, last_seen: "2026-01-01T00:00:00Z" };
    const parsed = parseNodeInfo(json({ uuid: "a", base_url: "http://a:1/", writeable: false, neighbors: [neighbor] }));
    expect(parsed.neighbors).toEqual([{ uuid: "b", base_url: "http://b:1", store: "", replication: 1 }]);
    expect(parsed.writeable).toBe(false);
  });

  test.each([
    ["uuid", [undefined, null, 5, "", "a b", "../a", "a".repeat(65), ["a"]]],
    [
      "base_url",
      [undefined, null, 5, "", "a:1", "ftp://a", "http://a/?b=c", "http://u:p@a", `http://${"a".repeat(256)}`],
    ],
    ["version", [null, 5, "v".repeat(65)]],
    ["store", [null, {}, "s".repeat(65)]],
    ["start_nonce", [null, 1, "n".repeat(65)]],
    ["started_ms", ["1", -1, 1.5, 2 ** 53, null]],
    ["replication", ["3", 0, -1, 1_001]],
    ["max_replication", ["3", 0, 1_001]],
    ["points", ["16", 0, 4_097, 1.5]],
    [
      "neighbors",
      [
        5,
        "b",
        {},
        [null],
        ["b"],
        [{ uuid: "b" }],
        [{ uuid: "b", base_url: "b" }],
        [{ uuid: "b", base_url: "http://b", store: "", replication: 0 }],
      ],
    ],
  ])("with an invalid %s is rejected with BAD_REQUEST and the name of the field", (name, wrong) => {
    for (const value of wrong) {
      const act = () => parseNodeInfo({ ...nodeInfoOf("a"), [name]: value });
      expect(act).toThrow(badRequest);
      expect(act).toThrow(name === "neighbors" ? /^(neighbors|uuid|base_url|replication): / : new RegExp(`^${name}: `));
    }
  });

  test.each([
    ["writeable", "true", false],
    ["joined", "no", true],
    ["incomplete", "yes", false],
    ["free_bytes", "much", null],
    ["free_bytes", -1, null],
    ["free_bytes", Number.POSITIVE_INFINITY, null], // JSON can represent it as 1e999
  ] as const)("with %s = %p falls back to %p", (name, wrong, fallback) => {
    expect(parseNodeInfo({ ...nodeInfoOf("a"), [name]: wrong })[name]).toBe(fallback);
  });

  test("with an invalid known_store is treated as without one, and a long one is truncated", () => {
    expect("known_store" in parseNodeInfo({ ...nodeInfoOf("a"), known_store: 5 })).toBe(false);
    expect(parseNodeInfo({ ...nodeInfoOf("a"), known_store: "s".repeat(100) }).known_store).toHaveLength(64);
  });

  test("has a limited number of neighbors", () => {
    const neighbors = (count: number) =>
      Array.from({ length: count }, (_, i) => ({ uuid: `n${i}`, base_url: `http://n${i}` }));
    const parse = (count: number) => parseNodeInfo({ ...nodeInfoOf("a"), neighbors: neighbors(count) });
    expect(parse(MEMBERS_MAX_COUNT).neighbors).toHaveLength(MEMBERS_MAX_COUNT);
    expect(() => parse(MEMBERS_MAX_COUNT + 1)).toThrow(badRequest);
  });

  test("is decoded or rejected with BAD_REQUEST, whatever it contains", async () => {
    const value = fc.oneof(fc.anything(), fc.constantFrom("http://a", "a", 1, true, []));
    const anything = fc.dictionary(fc.constantFrom(...Object.keys(nodeInfoOf("a")), "known_store"), value);
    await fc.assert(
      fc.property(anything, (given) => {
        try {
          const { uuid, base_url, points, neighbors } = parseNodeInfo(given);
          expect(typeof uuid).toBe("string");
          expect(typeof base_url).toBe("string");
          expect(typeof points).toBe("number");
          expect(Array.isArray(neighbors)).toBe(true);
        } catch (error) {
          expect(error).toMatchObject({ code: "BAD_REQUEST" });
        }
      }),
      { numRuns: 500 },
    );
  });
});

describe("a JSON body", () => {
  test.each(["", "{", "nonsense", "[]", "5", "null", '"text"'])("is rejected with BAD_REQUEST if it is %p", (text) => {
    expect(() => parseJsonObject(text)).toThrow(badRequest);
  });

  test("is accepted if it is an object", () => {
    expect(parseJsonObject('{"a":1}')).toEqual({ a: 1 });
  });
});

test("normalising a base URL removes only trailing characters", () => {
  expect(parseBaseUrl("http://a:1//")).toBe("http://a:1");
  expect(parseBaseUrl("https://a/cask/")).toBe("https://a/cask");
  expect(parseBaseUrl("http://a/?")).toBe("http://a");
  expect(parseBaseUrl("http://a/cask#")).toBe("http://a/cask");
  expect(parseNodeId("node-1.example_2")).toBe("node-1.example_2");
});

test("the URL of a blob contains its key", () => {
  expect(PATH.localBlob(parseHasRequest({ keys: [KEY] })[0] as never)).toBe(`/local/${KEY}/`);
});

describe("the derived secret", () => {
  test("is the same for the same secret, and different for another", async () => {
    await fc.assert(
      fc.property(fc.string({ minLength: 8 }), fc.string({ minLength: 8 }), (one, other) => {
        expect(deriveNodeSecret(one)).toMatch(/^[0-9a-f]{64}$/);
        expect(deriveNodeSecret(one)).toBe(deriveNodeSecret(one));
        if (one !== other) expect(deriveNodeSecret(one)).not.toBe(deriveNodeSecret(other));
      }),
    );
  });

  test("never contains the secret, not even a hexadecimal one", () => {
    for (const secret of ["not-a-secret-change-me", "deadbeef", "0000000000"]) {
      expect(deriveNodeSecret(secret)).not.toContain(secret);
      expect(deriveNodeSecret(secret)).not.toContain(Buffer.from(secret).toString("hex"));
    }
  });

  test("is the same in all versions, because nodes of two versions must understand each other", () => {
    expect(deriveNodeSecret("not-a-secret-change-me")).toBe(
      "cdd2d5de9a10af9527d6330b9c2c49f3d804e78b22043c238d1f51d1aeba43b9",
    );
  });
});

describe("a request for replica statuses", () => {
  test("has a limited number of keys", () => {
    const keys = Array.from({ length: HAS_KEYS_MAX_COUNT }, () => KEY);
    expect(parseHasRequest({ keys })).toEqual(keys);
    expect(parseHasRequest({ keys: [] })).toEqual([]);
    expect(() => parseHasRequest({ keys: [...keys, KEY] })).toThrow(badRequest);
  });

  test.each([[undefined], [null], [KEY], [{ 0: KEY }], [[5]], [[KEY, "sha1:x"]], [[KEY.toUpperCase()]]])(
    "is rejected with BAD_REQUEST if its keys are %p",
    (keys) => {
      expect(() => parseHasRequest({ keys })).toThrow(badRequest);
    },
  );
});

describe("a replica status", () => {
  const present = { state: "present", sizeBytes: 5, verifiedAtMs: 7, store: "s" };

  test("is present, absent or unknown", () => {
    const holdings = [
      present,
      { ...present, verifiedAtMs: null },
      { state: "absent" },
      { state: "absent", store: "s", members: "digest" },
      { state: "unknown", reason: "io" },
      { state: "unknown", reason: "in quarantine", lacking: true, wasStored: true },
    ];
    expect(parseStatuses(json({ holdings }), 6)).toEqual(holdings);
  });

  test.each([
    null,
    5,
    "absent",
    ["absent"],
    {},
    { state: "ABSENT" },
    { state: "gone" },
    { state: "present" },
    { state: "present", sizeBytes: "5" },
    { state: "present", sizeBytes: -5 },
    { state: "present", sizeBytes: null },
    { state: ["absent"] },
  ])("is unknown, never absent, if it is malformed (%p)", (value) => {
    expect(parseStatuses({ holdings: [value] }, 1)).toEqual([{ state: "unknown", reason: expect.any(String) }]);
  });

  test('is absent only if it is exactly the word "absent"', async () => {
    await fc.assert(
      fc.property(fc.anything(), (value) => {
        const [holding] = parseStatuses({ holdings: [value] }, 1);
        const saysAbsent = typeof value === "object" && value !== null && "state" in value && value.state === "absent";
        if (!saysAbsent) expect(holding?.state).not.toBe("absent");
      }),
    );
  });

  test("may have additional fields of limited length next to a valid size", () => {
    const holding = { state: "present", sizeBytes: 0, verifiedAtMs: "yesterday", store: 7 };
    expect(parseStatuses({ holdings: [holding] }, 1)).toEqual([
      { state: "present", sizeBytes: 0, verifiedAtMs: null, store: "" },
    ]);
    const [long] = parseStatuses({ holdings: [{ state: "unknown", reason: "r".repeat(5_000) }] }, 1);
    expect(long).toEqual({ state: "unknown", reason: "r".repeat(300) });
  });

  test.each([[undefined], [null], ["absent"], [[]], [[present]], [[present, present, present]]])(
    "rejects as a failure of the peer for another number of keys (%p for 2)",
    (holdings) => {
      expect(() => parseStatuses({ holdings }, 2)).toThrow(expect.objectContaining({ code: "PEER_FAILED" }));
    },
  );
});

test("a replica status keeps the known kinds of deletion, and drops others", () => {
  const holdings = ["collected", "banned", "other", true].map((deleted) => ({ state: "absent", deleted }));
  const kinds = parseStatuses({ holdings }, 4).map(({ deleted }) => deleted);
  expect(kinds).toEqual(["collected", "banned", undefined, undefined]);
});
