import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { FIRST_KEY } from "../../../src/core/key-range.ts";
import { DIGEST_RANGES_MAX_COUNT, KEYS_PAGE_MAX_COUNT, VOUCH_KEYS_MAX_COUNT } from "../../../src/core/limits.ts";
import {
  digestsJson,
  parseDigests,
  parseKeysPage,
  parseRangeRequest,
  parseRanges,
  parseVouches,
  parseVouchRequest,
  rangeJson,
  rangesJson,
  vouchJson,
} from "../../../src/dht/peer/repair-protocol.ts";

const KEYS = Array.from({ length: 3 }, (_, i) => keyOfBytes(Buffer.from(`${i}`))).sort() as [Key, Key, Key];
const REQUEST = { nonce: "n", replication: 2, maxReplication: 3, ring: "r", keys: KEYS };
const VOUCHES = [
  { vouched: true, store: "s" } as const,
  ...KEYS.slice(1).map(() => ({ vouched: false, reason: "no" }) as const),
];
const overTheWire = <T extends object>(json: T) => JSON.parse(JSON.stringify(json)) as Record<string, unknown>;

test("decodes what it encoded", () => {
  expect(parseVouchRequest(overTheWire(vouchJson(REQUEST)))).toEqual(REQUEST);
  expect(parseVouches(overTheWire({ nonce: "n", vouches: VOUCHES }), REQUEST)).toEqual(VOUCHES);
  const ranges = [
    { from: FIRST_KEY, to: KEYS[1] },
    { from: KEYS[1], to: undefined },
  ];
  expect(parseRanges(overTheWire(rangesJson(ranges)))).toEqual(ranges);
  for (const range of ranges) expect(parseRangeRequest(overTheWire(rangeJson(range)))).toEqual(range);
  const digests = [
    { count: 0, sum: "" },
    { count: 7, sum: "a".repeat(40) },
  ];
  expect(parseDigests(overTheWire(digestsJson(digests)), 2)).toEqual(digests);
  const page = { keys: KEYS, more: true };
  expect(parseKeysPage(overTheWire(page), { from: FIRST_KEY, to: undefined })).toEqual(page);
});

const sent = vouchJson(REQUEST);
const many = (count: number) => Array.from({ length: count }, () => KEYS[0]);

describe("rejects a malformed request", () => {
  test.each([
    ["without fields", {}],
    ["with an empty nonce", { ...sent, nonce: "" }],
    ["with a long nonce", { ...sent, nonce: "n".repeat(65) }],
    ["with a nonce that is not a string", { ...sent, nonce: 7 }],
    ["without a ring", { ...sent, ring: undefined }],
    ["with a fractional replication", { ...sent, replication: 1.5 }],
    ["with a negative maximum", { ...sent, max_replication: -1 }],
    ["with a string instead of a number", { ...sent, replication: "2" }],
    ["without keys", { ...sent, keys: undefined }],
    ["with an invalid key", { ...sent, keys: [KEYS[0].toUpperCase()] }],
    ["with keys that are not a list", { ...sent, keys: { length: 1, 0: KEYS[0] } }],
    ["with too many keys", { ...sent, keys: many(VOUCH_KEYS_MAX_COUNT + 1) }],
  ])("for vouches: %s", (_name, json) => {
    expect(() => parseVouchRequest(json)).toThrow(expect.objectContaining({ code: "BAD_REQUEST" }));
  });

  test.each([
    ["no list", {}],
    ["null as an element", { ranges: [null] }],
    ["a key instead of a range", { ranges: [KEYS[0]] }],
    ["an invalid start of a range", { ranges: [["sha1:..", null]] }],
    ["an end before the start", { ranges: [[KEYS[1], KEYS[0]]] }],
    ["an empty range", { ranges: [[KEYS[1], KEYS[1]]] }],
    ["too many ranges", { ranges: Array.from({ length: DIGEST_RANGES_MAX_COUNT + 1 }, () => [FIRST_KEY, null]) }],
  ])("for digests: %s", (_name, json) => {
    expect(() => parseRanges(json)).toThrow(expect.objectContaining({ code: "BAD_REQUEST" }));
  });

  test.each([{}, { range: null }, { range: [KEYS[0], KEYS[0]] }, { range: [7, null] }])("for keys: %j", (json) => {
    expect(() => parseRangeRequest(json)).toThrow(expect.objectContaining({ code: "BAD_REQUEST" }));
  });
});

describe("treats as no vouch anything that is not clearly one:", () => {
  const answer = (first: unknown) => ({ nonce: "n", vouches: [first, { vouched: false, reason: "no" }, null] });

  test.each([
    ["true as a string", { vouched: "true", store: "s" }],
    ["no volume id", { vouched: true }],
    ["an empty volume id", { vouched: true, store: "" }],
    ["a volume id that is not a string", { vouched: true, store: 7 }],
    ["true alone", true],
    ["null", null],
    ["present", { state: "present", store: "s" }],
  ])("%s", (_name, first) => {
    expect(parseVouches(answer(first), REQUEST).map(({ vouched }) => vouched)).toEqual([false, false, false]);
  });

  test("passes the reason of a refusal on, up to a limited length", () => {
    const [vouch] = parseVouches(answer({ vouched: false, reason: "x".repeat(1_000) }), REQUEST);
    expect(vouch).toEqual({ vouched: false, reason: "x".repeat(300) });
  });

  test.each([
    ["with another nonce", { nonce: "earlier", vouches: VOUCHES }],
    ["without a nonce", { vouches: VOUCHES }],
    ["for fewer keys", { nonce: "n", vouches: VOUCHES.slice(1) }],
    ["for more keys", { nonce: "n", vouches: [...VOUCHES, VOUCHES[0]] }],
    ["of another type", { nonce: "n", vouches: { length: 3 } }],
  ])("rejects a response %s", (_name, json) => {
    expect(() => parseVouches(json, REQUEST)).toThrow(expect.objectContaining({ code: "PEER_FAILED" }));
  });
});

describe("rejects a malformed response as a failure of the peer:", () => {
  test.each([
    ["no list", {}],
    ["too few elements", { digests: [[1, "a"]] }],
    ["null", { digests: [null, null] }],
    [
      "a negative count",
      {
        digests: [
          [1, "a"],
          [-1, "a"],
        ],
      },
    ],
    [
      "a truncated key",
      {
        digests: [
          [1, "a"],
          [0.5, "a"],
        ],
      },
    ],
    [
      "a sum that is not a string",
      {
        digests: [
          [1, "a"],
          [1, 5],
        ],
      },
    ],
    [
      "a sum that is too long",
      {
        digests: [
          [1, "a"],
          [1, "a".repeat(65)],
        ],
      },
    ],
  ])("digests: %s", (_name, json) => {
    expect(() => parseDigests(json, 2)).toThrow(expect.objectContaining({ code: "PEER_FAILED" }));
  });

  const range = { from: KEYS[1], to: KEYS[2] };
  test.each([
    ["no list", {}],
    ["a key before the range", { keys: [KEYS[0]] }],
    ["a key after the range", { keys: [KEYS[2]] }],
    ["a repeated key", { keys: [KEYS[1], KEYS[1]] }],
    ["more to come, but no key to continue from", { keys: [], more: true }],
    ["no keys", { keys: ["../etc"] }],
    ["too many keys", { keys: many(KEYS_PAGE_MAX_COUNT + 1) }],
  ])("keys: %s", (_name, json) => {
    expect(() => parseKeysPage(json, range)).toThrow(expect.objectContaining({ code: "PEER_FAILED" }));
  });

  test("keys: in the wrong order", () => {
    expect(() => parseKeysPage({ keys: [KEYS[1], KEYS[0]] }, { from: FIRST_KEY, to: undefined })).toThrow();
    expect(parseKeysPage({ keys: [] }, range)).toEqual({ keys: [], more: false });
  });
});

test("accepts 1,000 ranges, 200 keys to vouch for, and the first key of a range", () => {
  expect(parseRanges({ ranges: Array(1_000).fill([FIRST_KEY]) })).toHaveLength(1_000);
  expect(parseVouchRequest({ ...sent, keys: many(200) }).keys).toHaveLength(200);
  expect(parseKeysPage({ keys: [KEYS[0]] }, { from: KEYS[0], to: KEYS[1] })).toEqual({ keys: [KEYS[0]], more: false });
});
