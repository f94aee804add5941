import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfHex } from "../../../src/core/key.ts";
import { isInRange, type KeyRange } from "../../../src/core/key-range.ts";
import { BlobListing, type ListedBlob } from "../../../src/dht/blobs/listing.ts";
import type { Peer } from "../../../src/dht/peer/peer.ts";
import { encodeFooter } from "../../../src/dht/replica/footer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";

const KEYS_PAGE_COUNT = 300;
const FOOTER = encodeFooter(stub({}));
const { signal } = new AbortController();

/** Four nodes with two replicas of each key. `objectShare` of the keys are the data of objects. */
function cluster({ count = 1_000, objectShare = 0.5, seed = 1 }, view: Partial<ViewOptions> = {}) {
  const random = new SeededRandom(seed);
  const keys = Array.from({ length: count }, () => keyOfHex(random.hex(20))).sort();
  const content = () => (random.next() < objectShare ? FOOTER : Buffer.alloc(Math.floor(200 * random.next())));
  const contents = new Map(keys.map((key) => [key, content()]));
  const bytesOf = (key: Key) => contents.get(key) as Buffer;
  const described: Key[] = [];
  const unreadable = new Map<Key, CaskError>();
  const peers = ["a", "b", "c", "d"].map((uuid, node) => {
    const held = keys.filter((_key, i) => (i + node) % 4 < 2);
    const keysIn = async (range: KeyRange) => {
      const rest = held.filter((key) => isInRange(key, range));
      return { keys: rest.slice(0, KEYS_PAGE_COUNT), more: rest.length > KEYS_PAGE_COUNT };
    };
    const describe = async (asked: Key[]) => {
      described.push(...asked);
      return asked.map((key) =>
        unreadable.has(key) ? null : { sizeBytes: bytesOf(key).length, isObjectData: bytesOf(key) === FOOTER },
      );
    };
    return { uuid, keysIn: jest.fn(keysIn), describe: jest.fn(describe) };
  });
  const get = {
    size: async (key: Key) => (unreadable.has(key) ? Promise.reject(unreadable.get(key)) : bytesOf(key).length),
    openRange: async (key: Key, sizeBytes: number) => ({ kind: "whole" as const, sizeBytes, bytes: bytesOf(key) }),
  };
  const clock = new ManualClock();
  const rebuilding: string[] = [];
  const listing = new BlobListing({
    view: () => viewOf({ peers: peers.map((peer) => stub<Peer>(peer)), ...view }),
    rebuilding: () => rebuilding,
    isDeleted: () => false,
    get,
    clock,
  });
  const blobs = keys.filter((key) => bytesOf(key) !== FOOTER).map((key) => ({ key, size: bytesOf(key).length }));
  return { listing, blobs, keys, peers, described, unreadable, rebuilding, clock };
}

async function listAll(listing: BlobListing, limit = 1_000): Promise<ListedBlob[]> {
  const all: ListedBlob[] = [];
  for (let after: Key | undefined | null; after !== null;) {
    const page = await listing.page(after, limit, signal);
    expect(page.blobs.length).toBeLessThanOrEqual(limit);
    all.push(...page.blobs);
    after = page.next;
  }
  return all;
}

describe("the listing", () => {
  test("has each blob once and in order, for any page size, with a dead node and with older nodes", async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = new SeededRandom(seed);
      const shape = { count: Math.floor(1_200 * random.next()), objectShare: random.next(), seed };
      const { listing, blobs, peers } = cluster(shape, { dead: random.next() < 0.5 ? ["c"] : [] });
      for (const peer of peers) if (random.next() < 0.4) peer.describe.mockRejectedValue(new Error("no such route"));
      expect({ seed, blobs: await listAll(listing, 20 + Math.floor(300 * random.next())) }).toEqual({ seed, blobs });
    }
    expect(await listAll(cluster({ count: 0 }).listing)).toEqual([]);
  });

  test("reads little more than one replica of each blob", async () => {
    const { listing, described } = cluster({ count: 5_000, objectShare: 0 });
    await listAll(listing);
    expect(described.length).toBeLessThan(1.25 * 5_000);
  });

  test("ends a page in time, although it has found no blob", async () => {
    const { listing, keys, clock } = cluster({ objectShare: 1 });
    jest.spyOn(clock, "nowMs").mockReturnValueOnce(0).mockReturnValue(2_000);
    expect(await listing.page(undefined, 10, signal)).toEqual({ blobs: [], next: keys[249] });
  });

  test.each([
    { view: { dead: ["b", "c"] }, reason: "http://c: it is down" },
    { view: { dead: ["b"] }, rebuilt: "c", reason: "http://c: it is being rebuilt" },
    { view: { joined: false }, reason: "has not joined" },
  ])("is refused with $reason", async ({ view, rebuilt = "", reason }) => {
    const { listing, rebuilding } = cluster({}, view);
    rebuilding.push(rebuilt);
    await expect(listAll(listing)).rejects.toMatchObject({
      code: "DONT_KNOW",
      message: expect.stringContaining(reason),
    });
  });

  test("skips a blob that is gone meanwhile, but stops at one that no node can read", async () => {
    const { listing, blobs, keys, unreadable } = cluster({ count: 4, objectShare: 0 });
    unreadable.set(keys[0] as Key, new CaskError("NOT_FOUND", "gone"));
    unreadable.set(keys[2] as Key, new CaskError("DONT_KNOW", "EIO"));
    expect(await listing.page(undefined, 10, signal)).toEqual({ blobs: [blobs[1]], next: keys[1] });
    await expect(listing.page(keys[1], 10, signal)).rejects.toThrow(`no node can read ${keys[2]}`);
    expect(await listing.page(keys[2], 10, signal)).toEqual({ blobs: [blobs[3]], next: null });
  });
});
