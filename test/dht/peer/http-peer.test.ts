import type { IncomingMessage, ServerResponse } from "node:http";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { BATCH_MAX_COUNT, PEER_STALL_TIMEOUT_MS, SMALL_BODY_MAX_BYTES } from "../../../src/core/limits.ts";
import {
  type BatchItem,
  COPIES_MAX_BYTES,
  decodeAsked,
  decodeBatch,
  encodeReplicas,
} from "../../../src/dht/peer/batch-protocol.ts";
import type { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import { TINY_BATCHES_CONCURRENCY } from "../../../src/dht/peer/http-peer.ts";
import type { BlobSource } from "../../../src/dht/peer/peer.ts";
import { PEER_REQUESTS_MAX_COUNT } from "../../../src/dht/peer/peer-connection.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import {
  answer,
  BYTES,
  error,
  getBody,
  type Handler,
  KEY,
  OtherNode,
  source,
  UUID,
  until,
} from "../../support/processes/other-node.ts";
import { collect } from "../../support/storage/store-blob.ts";

const GETS_ALONE_COUNT = 4;
const GETS_WAITING_MAX_COUNT = 1_024;
const PUTS_ALONE_COUNT = 4;
const other = new OtherNode();
const { peer, requests } = other;

describe("get", () => {
  test("returns the bytes, and sends the id of the intended node with the derived secret", async () => {
    other.handler = (_req, res) => answer(res, 200, {}, BYTES);
    const body = await getBody(peer());
    expect(body.sizeBytes).toBe(BYTES.length);
    expect(await collect(body.chunks)).toEqual(BYTES);
    expect(requests[0]).toMatchObject({ method: "GET", url: `/local/${KEY}/` });
    expect(requests[0]?.headers).toMatchObject({ "x-cask-node": UUID, "x-cask-cluster-secret": "derived" });
  });

  test("returns null only for a 404", async () => {
    other.handler = (_req, res) => error(res, 404, "NOT_FOUND");
    expect(await peer().get(KEY)).toBeNull();
  });

  const troubles: Array<[string, Handler, string]> = [
    ["an error of the node", (_req, res) => error(res, 500, "STORAGE_FAILED"), "PEER_FAILED"],
    ['an "unknown" response', (_req, res) => error(res, 503, "DONT_KNOW"), "PEER_FAILED"],
    ["a rejected secret", (_req, res) => error(res, 403, "FORBIDDEN"), "FORBIDDEN"],
    ["a node that now has another address", (_req, res) => error(res, 421, "WRONG_NODE"), "WRONG_NODE"],
    ["a response of another node", (_req, res) => answer(res, 200, { "x-cask-node": "somebody" }, BYTES), "WRONG_NODE"],
    ["a 404 of another node", (_req, res) => answer(res, 404, { "x-cask-node": "somebody" }), "WRONG_NODE"],
    [
      "a response without a length",
      (_req, res) => void res.writeHead(200, { "x-cask-node": UUID }).end(BYTES),
      "PEER_FAILED",
    ],
    ["a redirect", (_req, res) => answer(res, 302, { location: "http://127.0.0.1:1/" }), "PEER_FAILED"],
    ["a broken connection", (_req, res) => void res.destroy(), "PEER_FAILED"],
  ];
  test.each(troubles)("treats %s as neither present nor absent", async (_name, given, code) => {
    other.handler = given;
    await expect(peer().get(KEY)).rejects.toMatchObject({ code });
  });

  test("rejects if the body ends early", async () => {
    other.handler = (_req, res) => {
      res.writeHead(200, { "content-length": BYTES.length, "x-cask-node": UUID });
      res.write(BYTES.subarray(0, 4), () => res.destroy());
    };
    const body = await getBody(peer());
    await expect(collect(body.chunks)).rejects.toMatchObject({ code: "PEER_FAILED" });
  });

  test("requests a range and returns the size of the whole blob", async () => {
    other.handler = (_req, res) =>
      answer(res, 206, { "content-range": `bytes 2-4/${BYTES.length}` }, BYTES.subarray(2, 5));
    const body = await getBody(peer(), { start: 2, end: 4 });
    expect(body.sizeBytes).toBe(BYTES.length);
    expect((await collect(body.chunks)).toString()).toBe("at ");
    expect(requests[0]?.headers.range).toBe("bytes=2-4");
  });

  const otherRanges: Array<[string, Handler]> = [
    ["the whole blob", (_req, res) => answer(res, 200, {}, BYTES)],
    ["another range", (_req, res) => answer(res, 206, { "content-range": "bytes 0-2/23" }, BYTES.subarray(0, 3))],
    ["a range of another length", (_req, res) => answer(res, 206, { "content-range": "bytes 2-4/23" }, BYTES)],
    [
      "a range without the total size",
      (_req, res) => answer(res, 206, { "content-range": "bytes 2-4/*" }, BYTES.subarray(2, 5)),
    ],
  ];
  test.each(otherRanges)("rejects if it receives %s instead of the requested range", async (_name, given) => {
    other.handler = given;
    await expect(peer().get(KEY, { start: 2, end: 4 })).rejects.toMatchObject({ code: "PEER_FAILED" });
  });

  test("keeps the path of a base URL", async () => {
    other.handler = (_req, res) => error(res, 404, "NOT_FOUND");
    await peer(undefined, "/blobs").get(KEY);
    expect(requests[0]?.url).toBe(`/blobs/local/${KEY}/`);
  });

  test("releases the connection when a body is closed without being read", async () => {
    other.handler = (_req, res) => answer(res, 200, {}, Buffer.alloc(1_000_000));
    const many = peer();
    for (let i = 0; i < PEER_REQUESTS_MAX_COUNT * 2; i++) (await many.get(KEY))?.close();
    expect(requests).toHaveLength(PEER_REQUESTS_MAX_COUNT * 2);
  });
});

describe("put", () => {
  test("sends the bytes with the expected key, and returns the outcome", async () => {
    let received: Buffer = Buffer.alloc(0);
    other.handler = (req, res) => {
      void collect(req).then((bytes) => {
        received = bytes;
        answer(res, 201, { "x-cask-store": "its store", "x-cask-outcome": "replaced" }, "{}");
      });
    };
    expect(await peer().put(KEY, source)).toEqual({ store: "its store", outcome: "replaced" });
    expect(received).toEqual(BYTES);
    expect(requests[0]).toMatchObject({ method: "PUT", url: `/local/${KEY}/` });
    expect(requests[0]?.headers["content-length"]).toBe(String(BYTES.length));
  });

  test.each(["KEY_MISMATCH", "KEY_COLLISION", "READ_ONLY", "NO_SPACE"])(
    "returns the error code %s of the node",
    async (code) => {
      other.handler = (req, res) => void collect(req).then(() => error(res, 503, code));
      await expect(peer().put(KEY, source)).rejects.toMatchObject({ code });
    },
  );

  test("treats any other response as a failure of the node, even a 404", async () => {
    other.handler = (req, res) => void collect(req).then(() => error(res, 404, "NOT_FOUND"));
    await expect(peer().put(KEY, source)).rejects.toMatchObject({ code: "PEER_FAILED" });
  });

  test("aborts the upload if the source fails half-way", async () => {
    let whole = false;
    other.handler = (req, res) => {
      collect(req).then(
        () => {
          whole = true;
          answer(res, 201);
        },
        () => undefined, // the connection is cut, as it must be
      );
    };
    const failing: BlobSource = {
      sizeBytes: BYTES.length,
      async *read() {
        yield BYTES.subarray(0, 5);
        throw new Error("the stage is gone");
      },
    };
    await expect(peer().put(KEY, failing)).rejects.toMatchObject({ code: "PEER_FAILED" });
    expect(whole).toBe(false);
  });
});

describe("small blobs in memory", () => {
  const blobs = Array.from({ length: 12 }, (_, i) => Buffer.from(`small blob ${i}`));
  const inMemory = (bytes: Buffer): BlobSource => ({
    sizeBytes: bytes.length,
    inMemory: () => bytes,
    async *read() {
      yield bytes;
    },
  });
  /** The first ones arrive in separate turns of the event loop, and the rest together. */
  const putAll = (at: HttpPeer) =>
    Promise.allSettled(
      blobs.map(async (bytes, i) => {
        for (let turns = 2 * Math.min(i, PUTS_ALONE_COUNT); turns > 0; turns--) await new Promise(setImmediate);
        return at.put(keyOfBytes(bytes), inMemory(bytes));
      }),
    );

  /** Responds later, like a real node, so that the other uploads are batched meanwhile. */
  function answering(onBatch: (items: readonly BatchItem[], res: ServerResponse) => void): Handler {
    return async (req, res) => {
      const body = await collect(req).catch(() => null);
      if (!body) return;
      // On a busy machine, the timer alone could fire before `putAll` has begun all uploads.
      for (let turns = 2 * PUTS_ALONE_COUNT; turns > 0; turns--) await new Promise(setImmediate);
      await new Promise((later) => setTimeout(later, 30));
      const items = decodeBatch(body);
      if (items.length > 1) onBatch(items, res);
      else answer(res, 200, {}, JSON.stringify({ copies: [{ store: "s", outcome: "stored" }] }));
    };
  }

  test("are sent in one batch, and each has its own result", async () => {
    other.handler = answering((items, res) => {
      const copies = items.map(({ bytes }) =>
        String(bytes) === "small blob 7"
          ? { error: { code: "NO_SPACE", message: "full" } }
          : { store: "s", outcome: "known" },
      );
      answer(res, 200, {}, JSON.stringify({ copies }));
    });
    const ends = await putAll(peer());
    expect(requests.filter(({ url }) => url === "/local/batch/")).toHaveLength(PUTS_ALONE_COUNT + 1);
    expect(ends[7]).toMatchObject({ status: "rejected", reason: { code: "NO_SPACE" } });
    const others = ends.filter((_, i) => i !== 7);
    expect(others.map(({ status }) => status)).toEqual(others.map(() => "fulfilled"));
    expect(ends[0]).toMatchObject({ value: { store: "s", outcome: "stored" } });
    expect(ends[11]).toMatchObject({ value: { store: "s", outcome: "known" } });
  });

  test("do not wait longer in the queue of an unresponsive node than for a response", async () => {
    const clock = new ManualClock();
    other.handler = () => undefined;
    const ends = putAll(peer(clock));
    await until(() => requests.length === PUTS_ALONE_COUNT);
    await clock.advance(PEER_STALL_TIMEOUT_MS + 1);
    const given = (await ends).map((end) => end.status === "rejected" && end.reason.code);
    expect(given).toEqual(blobs.map(() => "PEER_SLOW"));
  });

  test.each<[string, Handler, string]>([
    ["is rejected as a whole", (_req, res) => error(res, 503, "READ_ONLY"), "READ_ONLY"],
    ["is cut off", (_req, res) => void res.destroy(), "PEER_FAILED"],
    ["has too few results", (_req, res) => answer(res, 200, {}, '{"copies":[]}'), "PEER_FAILED"],
    ["has a malformed response", (_req, res) => answer(res, 200, {}, "yes"), "PEER_FAILED"],
  ])("fail together if their batch %s", async (_what, given, code) => {
    other.handler = answering((_items, res) => given(requests[0] as IncomingMessage, res));
    const ends = await putAll(peer());
    for (const end of ends.slice(PUTS_ALONE_COUNT)) expect(end).toMatchObject({ status: "rejected", reason: { code } });
  });
});

describe("concurrent fetches from one node", () => {
  const copies = Array.from({ length: 12 }, (_, i) => Buffer.from(`a copy ${i}`));
  const keys = copies.map(keyOfBytes);
  const isFetch = (req: IncomingMessage) => req.url === "/local/fetch/";
  const copyOf = (key: Key) => copies[keys.indexOf(key)] ?? null;
  let held: (() => void)[] = [];

  /** GETs stay unanswered until the test releases them, so that the node is busy. */
  function answering(onFetch: (asked: readonly Key[], res: ServerResponse) => void): Handler {
    return async (req, res) => {
      if (!isFetch(req)) return void held.push(() => answer(res, 200, {}, BYTES));
      const asked = decodeAsked((await collect(req)) as Buffer);
      await new Promise((later) => setTimeout(later, 30));
      onFetch(asked, res);
    };
  }

  async function crowd(at: HttpPeer): Promise<{ leave: () => Promise<void> }> {
    held = [];
    const gets = Array.from({ length: GETS_ALONE_COUNT }, () => at.get(KEY).catch(() => null));
    await until(() => held.length === GETS_ALONE_COUNT);
    return {
      leave: async () => {
        for (const letGo of held) letGo();
        for (const body of await Promise.all(gets)) body?.close();
      },
    };
  }

  test("are batched while others are pending, and report each blob that is not returned", async () => {
    other.handler = answering((asked, res) => {
      const given = asked.map((key) => (key === keys[7] ? null : copyOf(key)));
      answer(res, 200, {}, encodeReplicas(given));
    });
    const at = peer();
    expect(at.getTogether(KEY)).toBeNull();
    const { leave } = await crowd(at);
    const got = await Promise.all(keys.map((key) => at.getTogether(key)));
    expect(got).toEqual(copies.map((bytes, i) => (i === 7 ? null : bytes)));
    expect(requests.filter(isFetch)).toHaveLength(2);
    await leave();
    // The next ones may be the next round of the same clients. Those that come alone end the batches.
    let alone = 0;
    while (alone < 20 && (await at.getTogether(keys[0]!))) alone++;
    expect(alone > 0).toBe(true);
    expect(alone < 20).toBe(true);
    expect(at.getTogether(KEY)).toBeNull();
  });

  test.each<[string, (res: ServerResponse) => void]>([
    ["rejected", (res) => error(res, 403, "FORBIDDEN")],
    ["cut off", (res) => void res.destroy()],
    ["answered with too few blobs", (res) => answer(res, 200, {}, encodeReplicas([]))],
    ["answered with too many bytes", (res) => answer(res, 200, {}, Buffer.alloc(COPIES_MAX_BYTES + 1))],
    ["answered by another node", (res) => answer(res, 200, { "x-cask-node": "another" }, encodeReplicas([BYTES]))],
  ])("return unknown if their batch is %s", async (_what, given) => {
    other.handler = answering((_asked, res) => given(res));
    const at = peer();
    const { leave } = await crowd(at);
    expect(await at.getTogether(KEY)).toBeNull();
    await leave();
  });

  test("are limited in number and waiting time if the node does not respond", async () => {
    const clock = new ManualClock();
    other.handler = answering(() => undefined);
    const at = peer(clock);
    await crowd(at);
    const first = at.getTogether(KEY);
    const sentCount = (TINY_BATCHES_CONCURRENCY - 1) * BATCH_MAX_COUNT;
    const others = Array.from({ length: sentCount + GETS_WAITING_MAX_COUNT }, () => at.getTogether(KEY));
    expect(at.getTogether(KEY)).toBeNull();
    await until(() => requests.some(isFetch));
    await clock.advance(PEER_STALL_TIMEOUT_MS);
    expect(await first).toBeNull();
    await at.close();
    expect(await Promise.all(others)).toEqual(others.map(() => null));
  });
});

describe("has", () => {
  test("returns the results in the order of the keys", async () => {
    const holdings = [{ state: "absent" }, { state: "present", sizeBytes: 7, store: "s" }];
    other.handler = (_req, res) => answer(res, 200, {}, JSON.stringify({ holdings }));
    expect(await peer().has([KEY, KEY])).toEqual([
      { state: "absent" },
      { state: "present", sizeBytes: 7, verifiedAtMs: null, store: "s" },
    ]);
  });

  test("rejects an endless response", async () => {
    other.handler = (_req, res) => answer(res, 200, {}, " ".repeat(SMALL_BODY_MAX_BYTES + 1));
    await expect(peer().has([KEY])).rejects.toThrow("the response is too long");
  });

  test.each([
    ["too few results", JSON.stringify({ holdings: [] })],
    ["no results", "{}"],
    ["invalid JSON", "<html>"],
  ])("rejects a response with %s", async (_name, body) => {
    other.handler = (_req, res) => answer(res, 200, {}, body);
    await expect(peer().has([KEY])).rejects.toMatchObject({ code: "PEER_FAILED" });
  });
});

describe("an upload whose file the other node may read", () => {
  const sharedFile = { stagedBy: "http://first-drive", name: "0a1b", onProgress: jest.fn() };
  const stored = { "x-cask-store": "volume", "x-cask-outcome": "stored" };

  test("is named in place of a body, and interim responses count as progress", async () => {
    other.handler = (_req, res) => {
      res.writeProcessing();
      answer(res, 201, stored);
    };
    expect(await peer().put(KEY, { ...source, sharedFile })).toEqual({ store: "volume", outcome: "stored" });
    expect(requests).toHaveLength(1);
    expect(requests[0]?.headers).toMatchObject({
      "content-length": "0",
      "x-cask-staged-by": "http://first-drive",
      "x-cask-staged-name": "0a1b",
      "x-cask-blob-size": String(BYTES.length),
    });
    expect(sharedFile.onProgress).toHaveBeenCalledTimes(2);
  });

  test("is sent if that node can't read it", async () => {
    let received: Buffer | undefined;
    other.handler = async (req, res) => {
      if (req.headers["x-cask-staged-name"]) return error(res, 412, "PRECONDITION_FAILED");
      received = await collect(req);
      answer(res, 201, stored);
    };
    expect(await peer().put(KEY, { ...source, sharedFile })).toMatchObject({ outcome: "stored" });
    expect(received).toEqual(BYTES);
  });

  test("is not sent to a node that is full", async () => {
    other.handler = (_req, res) => error(res, 507, "NO_SPACE");
    await expect(peer().put(KEY, { ...source, sharedFile })).rejects.toMatchObject({ code: "NO_SPACE" });
    expect(requests).toHaveLength(1);
  });
});
