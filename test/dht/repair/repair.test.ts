import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import type { BlobBody, BlobSource, ByteRange, Peer } from "../../../src/dht/peer/peer.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import { REFUSAL_REMEMBERED_MS, Refusals } from "../../../src/dht/repair/refusals.ts";
import { Repair } from "../../../src/dht/repair/repair.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const never = new AbortController().signal;
const SMALL = bytesOf(1_000, 1);
const LARGE = bytesOf(1_500_000, 2);
const KEY = keyOfBytes(SMALL);
const LARGE_KEY = keyOfBytes(LARGE);

/** Counts response bodies that were neither closed nor read completely. */
class CountingPeer extends FakePeer {
  openBodies = 0;

  override async get(key: Key, range?: ByteRange, signal?: AbortSignal): Promise<BlobBody | null> {
    const body = await super.get(key, range, signal);
    if (!body) return null;
    this.openBodies++;
    let open = true;
    const close = () => {
      if (open) this.openBodies--;
      open = false;
    };
    async function* chunks(inner: AsyncIterable<Uint8Array>) {
      try {
        yield* inner;
      } finally {
        close();
      }
    }
    return { ...body, chunks: chunks(body.chunks), close };
  }
}

function setUp(options: Partial<ViewOptions> & { bytesPerSecond?: number; mayBeHere?: boolean } = {}) {
  const { bytesPerSecond = 1e12, mayBeHere = true, ...view } = options;
  const peers = ["self", "b", "c", "d"].map((name) => new CountingPeer(name)) as [
    CountingPeer,
    CountingPeer,
    CountingPeer,
    CountingPeer,
  ];
  const clock = new ManualClock();
  const surplus: Key[] = [];
  const repair = new Repair({
    mayBeHere: () => mayBeHere,
    ...IDLE.repair,
    view: () => viewOf({ peers, replication: 3, ...view }),
    rate: new RateLimit(bytesPerSecond, clock),
    foreground: new ForegroundLoad(clock),
    onSurplus: (key) => void surplus.push(key),
    refusals: new Refusals(clock),
    clock,
    log: silentLogger(),
  });
  const one = async (key = KEY) => (await repair.repair([key], never))[0];
  const hold = (key: Key, bytes: Buffer, ...holders: FakePeer[]) => {
    for (const peer of holders) peer.blobs.set(key, bytes);
  };
  return { peers, clock, surplus, repair, one, hold };
}

test.each([
  ["small", SMALL, KEY],
  ["large", LARGE, LARGE_KEY],
])("sends a %s blob to the owners that lack it, and to no others", async (_name, bytes, key) => {
  const { peers, one, hold } = setUp();
  hold(key, bytes, peers[0]);
  expect(await one(key)).toMatchObject({ result: "repaired", copies: 3, sentBytes: 2 * bytes.length, error: null });
  expect(peers.map((peer) => peer.blobs.get(key)?.equals(bytes))).toEqual([true, true, true, undefined]);
});

test("does nothing if every owner has a replica", async () => {
  const { peers, one, hold } = setUp();
  hold(KEY, SMALL, ...peers);
  expect(await one()).toMatchObject({ result: "whole", copies: 3, sentBytes: 0 });
  expect(peers.map(({ gets, puts }) => gets + puts)).toEqual([0, 0, 0, 0]);
});

test("fetches a missing local replica first, then sends it to the other owners", async () => {
  const { peers, one, hold } = setUp();
  hold(KEY, SMALL, peers[1]);
  expect(await one()).toMatchObject({ result: "repaired", copies: 3 });
  expect(peers.map((peer) => peer.blobs.has(KEY))).toEqual([true, true, true, false]);
});

test("fetches a replica from the next node if one returns a corrupt one or none", async () => {
  const { peers, one, hold } = setUp();
  hold(KEY, SMALL, peers[1], peers[2]);
  for (const trouble of ["corrupt", "absent", "failing"] as const) {
    peers[0].blobs.clear();
    peers[1].onGet = trouble;
    expect(await one()).toMatchObject({ result: "repaired" });
    expect(peers[0].blobs.get(KEY)?.equals(SMALL)).toBe(true);
  }
});

test.each([
  ["small", SMALL, KEY],
  ["large", LARGE, LARGE_KEY],
])("does not send a corrupt local replica of a %s blob", async (_name, bytes, key) => {
  const { peers, one, hold } = setUp();
  hold(key, bytes, peers[0]);
  peers[0].onGet = "corrupt";
  expect(await one(key)).toMatchObject({ result: "failed" });
  expect(peers.slice(1).map((peer) => peer.blobs.has(key))).toEqual([false, false, false]);
  expect(peers[0].hashResults[0]).toBe("corrupt");
});

describe("reports a repair as incomplete", () => {
  test("if an owner rejects the replica", async () => {
    const { peers, one, hold } = setUp();
    hold(KEY, SMALL, peers[0]);
    peers[2].onPut = "no-space";
    expect(await one()).toMatchObject({ result: "failed", copies: 2, error: expect.stringContaining("is full") });
  });

  test("if an owner does not respond, and makes no replica elsewhere, because that owner may have one", async () => {
    const { peers, one, hold } = setUp();
    hold(KEY, SMALL, peers[0], peers[1]);
    peers[2].onHas = "failing";
    expect(await one()).toMatchObject({ result: "failed", copies: 2, error: "not every owner responded" });
    expect(peers[3].blobs.size).toBe(0);
  });

  test("if no node has the blob", async () => {
    const { peers, one } = setUp();
    expect(await one()).toMatchObject({ result: "gone", copies: 0 });
    peers[1].onHas = "unknown";
    expect(await one()).toMatchObject({ result: "failed", copies: 0 });
  });

  test("if this node neither has nor should have the blob, and leaves it to the nodes that do", async () => {
    const { peers, one, hold } = setUp({ readOnly: ["self"] });
    hold(KEY, SMALL, peers[1]);
    expect(await one()).toMatchObject({ result: "failed" });
    expect(peers.map(({ gets, puts }) => gets + puts)).toEqual([0, 0, 0, 0]);
  });

  test("returns a result for each of many keys in order, and sends one request for all of them to each node", async () => {
    const { peers, repair, hold } = setUp();
    hold(KEY, SMALL, peers[0]);
    hold(LARGE_KEY, LARGE, peers[0], peers[1], peers[2]);
    const outcomes = await repair.repair([LARGE_KEY, keyOfBytes(Buffer.from("gone")), KEY], never);
    expect(outcomes.map(({ result }) => result)).toEqual(["whole", "gone", "repaired"]);
    expect(peers.map(({ asks }) => asks)).toEqual([1, 1, 1, 0]);
  });
});

test("asks one more node for each owner that does not know, and no node twice", async () => {
  const { peers, one, hold } = setUp();
  hold(KEY, SMALL, peers[0], peers[2], peers[3]);
  peers[1].onHas = "unknown";
  await one();
  expect(peers.map(({ asks }) => asks)).toEqual([1, 1, 1, 1]);
});

test("offers over-replicated replicas for trimming and does not delete them", async () => {
  const { peers, repair, hold, surplus } = setUp({ replication: 2, maxReplication: 2 });
  hold(KEY, SMALL, ...peers);
  const view = viewOf({ peers, replication: 2, maxReplication: 2 });
  jest.spyOn(view, "repairOrder").mockReturnValue([...view.nodes.slice(1), ...view.nodes.slice(0, 1)]);
  const last = new Repair({
    ...IDLE.repair,
    ...(repair as unknown as { options: ConstructorParameters<typeof Repair>[0] }).options,
    view: () => view,
  });
  expect(await last.repair([KEY], never)).toMatchObject([{ result: "whole" }]);
  expect([surplus, peers[0].blobs.has(KEY)]).toEqual([[KEY], true]);
});

describe("response bodies", () => {
  test.each(["READ_ONLY", "NO_SPACE"] as const)(
    "are closed if this node rejects them (%s), because each occupies a connection",
    async (code) => {
      const { peers, one, hold } = setUp();
      hold(KEY, SMALL, peers[1], peers[2]);
      peers[0].put = async (_key: Key, _source: BlobSource) => {
        throw new CaskError(code, "before it has read anything");
      };
      expect(await one()).toMatchObject({ result: "failed" });
      expect(peers.map(({ openBodies }) => openBodies)).toEqual([0, 0, 0, 0]);
    },
  );

  test("are closed while they wait when this node stops", async () => {
    const { peers, repair, hold } = setUp({ bytesPerSecond: 1 });
    hold(KEY, SMALL, peers[1]);
    hold(LARGE_KEY, LARGE, peers[1]);
    const controller = new AbortController();
    const ended = expect(repair.repair([KEY, LARGE_KEY], controller.signal)).rejects.toThrow("stopped");
    await settle();
    controller.abort(new Error("stopped"));
    await ended;
    await settle();
    expect(peers[1].openBodies).toBe(0);
  });
});

test("limits the total number of bytes sent per second", async () => {
  const { peers, repair, hold, clock } = setUp({ bytesPerSecond: 1_000 });
  hold(KEY, SMALL, peers[0]);
  let ended = false;
  const work = repair.repair([KEY], never).then(() => {
    ended = true;
  });
  await clock.advance(800);
  expect(ended).toBe(false);
  await clock.advance(200);
  await work;
  expect(peers[2].blobs.has(KEY)).toBe(true);
});

describe("a replica that is too large for a nearly full node", () => {
  test("is sent to it again only after a long pause", async () => {
    const { peers, clock, one, hold } = setUp({ shortages: { c: "rebalance", d: "repair" } });
    hold(KEY, SMALL, peers[0], peers[1]);
    peers[2].onPut = "no-space";
    await one();
    await one();
    expect(peers[2].puts).toBe(1);
    await clock.advance(REFUSAL_REMEMBERED_MS);
    await one();
    expect(peers[2].puts).toBe(2);
  });

  test("is offered as a rescue if it is the last one, and then goes to the next node", async () => {
    const { peers, one, hold } = setUp({ shortages: { b: "rebalance", c: "repair", d: "repair" } });
    hold(KEY, SMALL, peers[0]);
    peers[1].onPut = "no-space";
    const put = jest.spyOn(peers[1] as Peer, "put");
    for (let attempt = 0; attempt < 3; attempt++) await one();
    expect(put.mock.calls.map(([, , , purpose]) => purpose)).toEqual(["repair", "rescue"]);
    expect(peers[2].blobs.has(KEY)).toBe(true);
  });
});

test("a refused rescue is tried again after 30 seconds, but only once", async () => {
  const { peers, clock } = setUp();
  const { ownNode } = viewOf({ peers });
  const refusals = new Refusals(clock);
  for (const isRemembered of [false, true]) {
    refusals.note(KEY, ownNode, "rescue");
    await clock.advance(30_000);
    expect(refusals.has(KEY, ownNode, "rescue")).toBe(isRemembered);
  }
});

test.each(["collected", "banned"] as const)(
  "sends nothing to an owner that has %s the blob, nor to a substitute, but repairs the other owner",
  async (deletion) => {
    const { peers, one, hold } = setUp();
    hold(KEY, SMALL, peers[0]);
    peers[1].deletions.set(KEY, deletion);
    expect(await one()).toMatchObject({ result: "repaired", sentBytes: SMALL.length });
    expect(peers.map(({ puts }) => puts)).toEqual([0, 0, 1, 0]);
  },
);

test("does not fetch a blob that this node has garbage-collected", async () => {
  const { peers, one, hold } = setUp();
  hold(KEY, SMALL, peers[1], peers[2]);
  peers[0].deletions.set(KEY, "collected");
  expect(await one()).toMatchObject({ result: "whole" });
  expect(peers.map(({ gets }) => gets)).toEqual([0, 0, 0, 0]);
});

test.each([
  [false, [true, false, false, false]],
  [true, [true, true, true, true]],
])("a node that is no owner asks those between only if it may have a replica: %s", async (mayBeHere, expected) => {
  const { peers, one, hold } = setUp({ self: "d", replication: 1, mayBeHere });
  hold(KEY, SMALL, peers[0]);
  const spies = peers.map((peer) => jest.spyOn(peer, "has"));
  expect(await one()).toMatchObject({ result: "whole" });
  expect(spies.map(({ mock }) => mock.calls.length > 0)).toEqual(expected);
});
