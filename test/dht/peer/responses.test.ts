import { Readable } from "node:stream";
import { Pool } from "undici";
import { keyOfBytes } from "../../../src/core/key.ts";
import { SMALL_BODY_MAX_BYTES, WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import { parseOutcomes } from "../../../src/dht/peer/batch-protocol.ts";
import { GoPeer } from "../../../src/dht/peer/go-peer.ts";
import { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { header, PEER_DOWNLOADS_MAX_COUNT, progressing } from "../../../src/dht/peer/peer-connection.ts";
import { errorIn, parseNodeInfo } from "../../../src/dht/peer/protocol.ts";
import { parseDigests, parseStatuses } from "../../../src/dht/peer/repair-protocol.ts";
import { listOf } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { outcomeOf, streamOf, stub } from "../../support/fakes/stub.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);
afterEach(() => jest.restoreAllMocks());

/** Peers that open no connection. Each request gets the same response. */
function setUp(statusCode: number, headers: object, chunks = [BYTES]) {
  const clock = new ManualClock();
  const bodies: Readable[] = [];
  jest.spyOn(Pool.prototype, "dispatch").mockReturnValue(true);
  jest.spyOn(Pool.prototype, "request").mockImplementation(async () => {
    bodies.push(Readable.from(chunks));
    return stub<never>({ statusCode, headers, body: bodies.at(-1) });
  });
  const options = { uuid: "a", baseUrl: "http://a.invalid", authorities: undefined, clock };
  return {
    clock,
    bodies,
    peer: new HttpPeer({ ...options, nodeSecret: () => "" }),
    go: new GoPeer({ ...options, secret: undefined, random: new SeededRandom(1) }),
  };
}

test.each([
  [{ "x-cask-node": "b" }, "WRONG_NODE"],
  [{ "content-range": "bytes 1-2/4" }, "PEER_FAILED"],
  [{ "content-range": "bytes 1-2/4", "content-length": "3" }, "PEER_FAILED"],
  [{ "content-range": "bytes 0-1/4", "content-length": "2" }, "PEER_FAILED"],
])("a response with %j is closed and refused", async (headers, code) => {
  const { peer, bodies, clock } = setUp(206, headers);
  await expect(peer.get(KEY, { start: 1, end: 2 })).rejects.toMatchObject({ code });
  expect(bodies[0]?.destroyed).toBe(true);
  expect(clock.pendingTimers).toBe(0);
});

test("a download above the limit is closed, and one that is closed twice frees one place", async () => {
  const headers = { "content-length": String(WHOLE_BLOB_MAX_BYTES + 1) };
  const { peer, bodies, clock } = setUp(200, headers);
  const first = await peer.get(KEY);
  first?.close();
  first?.close();
  for (let i = 0; i < PEER_DOWNLOADS_MAX_COUNT; i++) await peer.get(KEY);
  await expect(peer.get(KEY)).rejects.toMatchObject({ code: "OVERLOADED" });
  expect(bodies[0]?.destroyed).toBe(true);
  expect(bodies[1]?.destroyed).toBe(false);
  expect(bodies.at(-1)?.destroyed).toBe(true);
  expect(clock.pendingTimers).toBe(0);
  headers["content-length"] = String(WHOLE_BLOB_MAX_BYTES);
  expect(await peer.get(KEY)).not.toBeNull();
});

test("the text of an error has a limit", async () => {
  const longest = Buffer.alloc(SMALL_BODY_MAX_BYTES);
  const { peer, clock } = setUp(404, {}, [longest]);
  expect(await peer.get(KEY)).toBeNull();
  expect(clock.pendingTimers).toBe(0);
  await expect(setUp(404, {}, [longest, Buffer.alloc(1)]).peer.get(KEY)).rejects.toThrow("too long");
});

test.each([2, WHOLE_BLOB_MAX_BYTES - 4, WHOLE_BLOB_MAX_BYTES - 3])(
  "ranges are cut out of what a Go node sends, with %i bytes behind them",
  async (more) => {
    const chunks = [Buffer.from("ab"), Buffer.from("cd"), Buffer.alloc(more)];
    const key = keyOfBytes(Buffer.concat(chunks));
    const { go, bodies, clock } = setUp(200, {}, chunks);
    const read = async (start: number, end: number) =>
      (await listOf((await go.get(key, { start, end }))!.chunks)).join("");
    expect(await read(1, 2)).toBe("bc");
    expect(bodies.length).toEqual(more + 4 > WHOLE_BLOB_MAX_BYTES ? 2 : 1);
    expect(await read(3, 3)).toBe("d");
    expect(clock.pendingTimers).toBe(0);
    await expect(read(0, more + 4)).rejects.toMatchObject({ code: "BAD_RANGE" });
  },
);

test("each chunk of an upload is progress, and a large blob gets more time to become durable", async () => {
  const progress = jest.fn();
  await listOf(progressing(streamOf(BYTES, BYTES), 40_000_000, stub({ progress })));
  expect(progress.mock.calls).toEqual([[], [], [5_000]]);
});

describe("what a node says about itself", () => {
  const parse = (more: object) => outcomeOf(() => parseNodeInfo({ uuid: "a", base_url: "http://a", ...more }));

  test.each(
    Object.entries({
      version: 64,
      store: 64,
      start_nonce: 64,
      zone: 64,
      placement: 32,
      access_keys: 64,
      gossip_address: 300,
    }),
  )("has a %s of at most %i characters", (name, most) => {
    expect([most, most + 1].map((length) => parse({ [name]: "x".repeat(length) }))).toMatchObject([
      { [name]: "x".repeat(most) },
      "BAD_REQUEST",
    ]);
  });

  test.each([
    ["points", 1, 4_096],
    ["replication", 1, 1_000],
    ["max_replication", 1, 1_000],
    ["started_ms", 0, 2 ** 53 - 1],
  ])("has %s from %i to %i", (name, least, most) => {
    expect([least - 1, least, most, most + 1].map((value) => parse({ [name]: value }))).toMatchObject([
      "BAD_REQUEST",
      { [name]: least },
      { [name]: most },
      "BAD_REQUEST",
    ]);
  });

  test("has lists and addresses of a limited length", () => {
    const seed = "x".repeat(300);
    const base_url = "http://a/".padEnd(256, "x");
    expect(parse({ base_url, seeds: [seed, `${seed}x`, [1]], known_store: seed })).toMatchObject({
      base_url,
      seeds: [seed],
      known_store: seed.slice(0, 64),
    });
    expect(parse({ base_url: `${base_url}x` })).toBe("BAD_REQUEST");
    expect(parse({ seeds: Array(1_001).fill("a") })).toHaveProperty("seeds.length", 1_000);
    expect(parse({ neighbors: Array(1_000).fill({ uuid: "b", base_url }) })).toHaveProperty("neighbors.length", 1_000);
  });
});

test("long texts of other nodes are shortened", () => {
  const [long, store, reason] = [600, 64, 300].map((length) => "x".repeat(length));
  expect(errorIn(long!).message).toHaveLength(500);
  expect(parseStatuses({ holdings: [{ state: "absent", store: long }, { reason: long }] }, 2)).toEqual([
    { state: "absent", store },
    { state: "unknown", reason },
  ]);
  expect(parseOutcomes({ copies: [{ store: long, outcome: "replaced" }, { error: { message: long } }] }, 2)).toEqual([
    { store, outcome: "replaced" },
    { error: { code: "", message: reason } },
  ]);
  expect([store, `${store}x`].map((sum) => outcomeOf(() => parseDigests({ digests: [[0, sum]] }, 1)))).toEqual([
    [{ count: 0, sum: store }],
    "PEER_FAILED",
  ]);
});

test.each([
  ["true", true],
  [undefined, false],
])("a blob with the header x-cask-of-file: %s belongs to a file: %s", async (value, is) => {
  const { peer } = setUp(200, { "content-length": "4", "x-cask-of-file": value });
  expect(await (await peer.get(KEY))?.isOfFile?.()).toBe(is);
});

test("the first of repeated headers counts", () => {
  expect(header({ headers: { a: ["1", "2"] } }, "a")).toBe("1");
});

test("the time limit of a download runs only while a chunk is awaited", async () => {
  const { peer, clock } = setUp(200, { "content-length": "8" }, [BYTES, BYTES]);
  await clock.advance(5);
  const chunks = (await peer.get(KEY))!.chunks[Symbol.asyncIterator]();
  expect(peer.lastHeardMs).toBe(5);
  await clock.advance(5);
  for (let i = 0; i < 3; i++) {
    const next = chunks.next();
    expect(clock.pendingTimers).toBe(1);
    await next;
    expect(clock.pendingTimers).toBe(0);
    expect(peer.lastHeardMs).toBe(10);
  }
});

test("a small download that is closed twice frees one of the 64 places, and waiting for it leaves no timer", async () => {
  const { peer, clock, bodies } = setUp(200, { "content-length": "4" });
  const [first] = Array.from({ length: 66 }, () => peer.get(KEY));
  (await first)?.close();
  (await first)?.close();
  await clock.advance(0);
  expect(bodies.length).toBe(65);
  expect(clock.pendingTimers).toBe(1);
});

test.each([
  [WHOLE_BLOB_MAX_BYTES, 0],
  [WHOLE_BLOB_MAX_BYTES + 1, 1],
])("uploads of %i bytes leave room for %i other request, and time out together", async (size, count) => {
  const { peer, clock, bodies } = setUp(404, {});
  const source = sourceOfBytes(Buffer.alloc(size));
  const ended = jest.fn();
  for (let i = 0; i < 65; i++) peer.put(KEY, source).catch(({ code }) => ended(code));
  peer.get(KEY).catch(() => undefined);
  await clock.advance(1_500);
  expect(bodies).toHaveLength(count);
  await clock.advance(1_500);
  expect(ended.mock.calls).toEqual(Array(65).fill(["PEER_SLOW"]));
});

test("a part of an answer has at most the size that its message allows", async () => {
  const message = { path: "/local/parts/", parseRequest: () => ({}), parseAnswer: () => ({}), maxBytes: 100 };
  const ask = (size: number) => {
    const { peer } = setUp(200, {}, [Buffer.from("{}".padEnd(size)), Buffer.from("\n")]);
    return peer.member.askInParts(message, {}, listOf);
  };
  expect(await ask(100)).toEqual([{}]);
  await expect(ask(101)).rejects.toThrow("a line has more than");
});

test("an error of a Go node is shortened, and a question about no keys needs no answer", async () => {
  const { go, peer } = setUp(500, {}, [Buffer.from("y".padEnd(301, "x"))]);
  await expect(go.get(KEY)).rejects.toThrow(/answered 500: yx{299}$/);
  expect(await go.has([])).toEqual([]);
  expect(go.isGo).toBe(true);
  expect(peer.isGo).toBe(false);
});
