import type { Key } from "../../../src/core/key.ts";
import { FIRST_KEY, type KeyRange, keyAfter } from "../../../src/core/key-range.ts";
import { DIGEST_RANGES_MAX_COUNT, KEYS_PAGE_MAX_COUNT } from "../../../src/core/limits.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import {
  compareKeys,
  eachPage,
  lackingOf,
  RECONCILE_FINDINGS_MAX_COUNT,
} from "../../../src/dht/repair/compare-keys.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { ListedKeys, numberedKey } from "../../support/storage/listed-keys.ts";

const ALL = { from: FIRST_KEY, to: undefined };
const COUNT = 100_000;
const never = new AbortController().signal;
const KEYS = Array.from({ length: COUNT }, (_, i) => numberedKey(i));
/** Both sides have all keys. A test removes some and restores them. */
const OWN = new ListedKeys(KEYS);
const PEER = new ListedKeys(KEYS);

async function without<T>(listed: ListedKeys, keys: Iterable<Key>, work: () => Promise<T>): Promise<T> {
  const taken = [...keys];
  for (const key of taken) listed.table.delete(key);
  try {
    return await work();
  } finally {
    for (const key of taken) listed.table.insert(key);
  }
}

beforeEach(() => {
  for (const listed of [OWN, PEER]) {
    listed.reset();
    listed.failing = false;
  }
});

/** Compares like reconcile, which already knows the digests of the whole range. */
async function compare(own: ListedKeys, peer: ListedKeys, range = ALL, signal = never) {
  const digests = { own: own.table.digest(range), peer: peer.table.digest(range) };
  return compareKeys(range, digests, { own, peer }, signal);
}

test("sends one digest and nothing else if both sides have the same keys", async () => {
  expect(await compare(OWN, PEER)).toEqual({ missingThere: [], missingHere: 0, truncated: false });
  expect(OWN.requests + PEER.requests).toBe(0);
});

test("finds the few differences among 100,000 keys with few requests and some KB each", async () => {
  const random = new SeededRandom(7);
  const pick = (count: number) =>
    new Set(Array.from({ length: count }, () => KEYS[Math.floor(random.next() * COUNT)] as Key));
  for (const [there, here] of [
    [1, 0],
    [0, 1],
    [5, 5],
  ] as const) {
    const lackedThere = pick(there);
    const lackedHere = pick(here);
    PEER.reset();
    const found = await without(OWN, lackedHere, () => without(PEER, lackedThere, () => compare(OWN, PEER)));
    expect(found.missingThere.sort()).toEqual([...lackedThere].sort());
    expect(found.missingHere).toEqual(lackedHere.size);
    expect(found.truncated).toBe(false);
    const differing = lackedThere.size + lackedHere.size;
    expect(PEER.requests).toBeLessThanOrEqual(4 * differing);
    expect(PEER.bytes).toBeLessThanOrEqual(20_000 * differing);
  }
});

test("finds different keys even if their number is equal", async () => {
  const own = new ListedKeys(KEYS.slice(0, 10));
  const peer = new ListedKeys(KEYS.slice(1, 11));
  expect(await compare(own, peer)).toMatchObject({ missingThere: [KEYS[0]], missingHere: 1 });
});

test("requests no lists if either side has no keys", async () => {
  const own = new ListedKeys(KEYS.slice(0, 5_000));
  const empty = new ListedKeys();
  expect((await compare(own, empty)).missingThere.sort()).toEqual(KEYS.slice(0, 5_000).sort());
  expect(empty.requests).toBe(0);
  own.reset();
  expect(await compare(empty, own)).toMatchObject({ missingThere: [], missingHere: 5_000 });
  expect(own.requests + empty.requests).toBe(0);
});

test("compares only keys within the range", async () => {
  const sorted = KEYS.slice(0, 1_000).sort();
  const from = sorted[400] as Key;
  const to = sorted[600] as Key;
  const found = await compare(new ListedKeys(sorted), new ListedKeys(), { from, to } as never);
  expect(found.missingThere).toEqual(sorted.slice(400, 600));
});

test("returns a limited number of differences with an empty peer, and says that there are more", async () => {
  const found = await compare(OWN, new ListedKeys(KEYS.slice(0, 300)));
  expect(found.missingThere).toHaveLength(RECONCILE_FINDINGS_MAX_COUNT);
  expect(found.truncated).toBe(true);
  expect(new Set(found.missingThere).size).toBe(RECONCILE_FINDINGS_MAX_COUNT);
});

test("rejects if a peer fails half-way, and reports nothing as missing", async () => {
  PEER.failing = true;
  await without(PEER, KEYS.slice(0, 1), () => expect(compare(OWN, PEER)).rejects.toThrow("down"));
});

test("stops on abort", async () => {
  const aborted = AbortSignal.abort(new Error("stopped"));
  await without(PEER, KEYS.slice(0, 1), () => expect(compare(OWN, PEER, ALL, aborted)).rejects.toThrow("stopped"));
});

describe("pages of keys", () => {
  test("arrive in order, with each key once, until no more are requested", async () => {
    const node = new ListedKeys(KEYS.slice(0, 2 * KEYS_PAGE_MAX_COUNT + 5));
    const seen: Key[] = [];
    await eachPage(node, ALL, never, (keys) => seen.push(...keys) > 0);
    expect(seen).toEqual(KEYS.slice(0, 2 * KEYS_PAGE_MAX_COUNT + 5).sort());
    expect(node.requests).toBe(3);
    await eachPage(node, ALL, never, () => false);
    expect(node.requests).toBe(4);
  });
});

describe("asking a peer for single keys", () => {
  const holder = (held: ReadonlySet<Key>, asked: number[] = []) => ({
    digests: async (ranges: readonly KeyRange[]) => {
      asked.push(ranges.length);
      for (const { from, to } of ranges)
        if (to !== keyAfter(from)) throw new Error("a range has room for several keys");
      return ranges.map(({ from }) => ({ count: Number(held.has(from)), sum: "" }));
    },
  });

  test("finds those that its inventory lacks, with a limited number of keys in each request", async () => {
    const own = new ListedKeys(KEYS.slice(0, 2_500));
    const asked: number[] = [];
    const found = await lackingOf(ALL, own, holder(new Set(KEYS.slice(0, 2_000)), asked), never);
    expect(found.missingThere.sort()).toEqual(KEYS.slice(2_000, 2_500).sort());
    expect(found.truncated).toBe(false);
    expect(asked).toEqual([DIGEST_RANGES_MAX_COUNT, DIGEST_RANGES_MAX_COUNT, 500]);
  });

  test("finds a key behind any number of those that the peer has", async () => {
    const keys = KEYS.slice(0, RECONCILE_FINDINGS_MAX_COUNT + 1).sort();
    const found = await lackingOf(ALL, new ListedKeys(keys), holder(new Set(keys.slice(0, -1))), never);
    expect(found).toMatchObject({ missingThere: keys.slice(-1), truncated: false });
  });

  test("returns a limited number of keys, and says that there are more", async () => {
    const found = await lackingOf(ALL, OWN, holder(new Set()), never);
    expect(found.truncated).toBe(true);
    expect(found.missingThere.length).toBeLessThanOrEqual(RECONCILE_FINDINGS_MAX_COUNT);
  });
});

test.each([
  [256, []],
  [257, [16]],
])("a range with %i keys is split into %j parts, by requests that can be aborted", async (count, parts) => {
  const nodes = [new ListedKeys(KEYS.slice(0, count)), new ListedKeys(KEYS.slice(1, count))] as const;
  const spies = nodes.map((node) => jest.spyOn(stub<Peer>(node), "digests"));
  await compare(...nodes);
  for (const { mock } of spies)
    expect(mock.calls.map(([{ length }, signal]) => [length, signal])).toEqual(parts.map((length) => [length, never]));
});

test("a single key on each side is compared", async () => {
  expect(await compare(new ListedKeys(KEYS.slice(0, 1)), new ListedKeys(KEYS.slice(1, 2)))).toEqual({
    missingThere: [KEYS[0]],
    missingHere: 1,
    truncated: false,
  });
});

test("a peer is asked for 1,000 keys at a time, until it lacks 20,000", async () => {
  const digests = jest.fn().mockResolvedValue([]);
  const found = await lackingOf(ALL, OWN, { digests }, never);
  expect(found.missingHere).toBe(0);
  expect(OWN.requests).toBe(10);
  expect(digests.mock.calls.map(([{ length }, signal]) => [length, signal])).toEqual(Array(20).fill([1_000, never]));
});

test("the listing for an empty peer ends with the first page that has no room", async () => {
  await compare(OWN, new ListedKeys());
  expect(OWN.requests).toBe(11);
});
