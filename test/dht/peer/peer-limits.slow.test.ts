import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { type AddressInfo, createServer as createTcpServer, type Socket } from "node:net";
import { PEER_STALL_TIMEOUT_MS, WHOLE_BLOB_MAX_BYTES } from "../../../src/core/limits.ts";
import type { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import {
  answer,
  BYTES,
  error,
  getBody,
  type Headers,
  KEY,
  OtherNode,
  source,
  UUID,
  until,
} from "../../support/processes/other-node.ts";
import { collect } from "../../support/storage/store-blob.ts";

const PEER_DOWNLOADS_MAX_COUNT = 1_000;
const PEER_QUEUE_MAX_COUNT = 10_000;
const PEER_QUEUE_TIMEOUT_MS = 60_000;
const PEER_REQUESTS_MAX_COUNT = 64;
const PEER_UNREACHABLE_COUNT = 3;
const other = new OtherNode();
const { peer, peerAt, requests } = other;

/** Starts a large blob but does not send its first byte. */
function beginLarge(res: ServerResponse): void {
  res.writeHead(200, { "content-length": WHOLE_BLOB_MAX_BYTES + 1, "x-cask-node": UUID }).flushHeaders();
}

describe("every request ends", () => {
  test("after its timeout if a node accepts it and does not respond", async () => {
    const clock = new ManualClock();
    other.handler = () => undefined;
    const expectation = expect(peer(clock).has([KEY])).rejects.toMatchObject({ code: "PEER_SLOW" });
    await until(() => requests.length > 0);
    await clock.advance(1_500);
    await expectation;
  });

  test("after a longer time if parts of the response arrive, each of which restarts the timeout", async () => {
    const clock = new ManualClock();
    const body = JSON.stringify({ holdings: [{ state: "absent" }] });
    let send = (_part: string) => undefined as unknown;
    other.handler = (_req, res) => {
      res.writeHead(200, { "content-length": body.length, "x-cask-node": UUID });
      send = (part) => res.write(part);
    };
    const holdings = peer(clock).has([KEY]);
    await until(() => requests.length > 0);
    for (const part of [body.slice(0, 5), body.slice(5, 10), body.slice(10)]) {
      await clock.advance(1_000);
      send(part);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    expect(await holdings).toEqual([{ state: "absent" }]);
  });

  test.each<[string, (at: HttpPeer) => Promise<unknown>, Headers]>([
    ["upload", (at) => at.put(KEY, source), { "x-cask-store": "s" }],
    ["fetch", (at) => at.get(KEY, { start: 0, end: BYTES.length - 1 }), {}],
  ])("later if the node reports that it is still processing the %s", async (_what, call, headers) => {
    const clock = new ManualClock();
    let res: ServerResponse | undefined;
    other.handler = (_req, given) => {
      res = given;
    };
    const called = call(peer(clock));
    await until(() => res !== undefined);
    for (let i = 0; i < 4; i++) {
      await clock.advance(PEER_STALL_TIMEOUT_MS - 1);
      const restarted = jest.spyOn(clock, "timer").mockClear();
      res?.writeProcessing();
      await until(() => restarted.mock.calls.length > 0);
    }
    const range = `bytes 0-${BYTES.length - 1}/${BYTES.length}`;
    answer(
      res as unknown as ServerResponse,
      res?.req.method === "PUT" ? 201 : 206,
      { ...headers, "content-range": range },
      BYTES,
    );
    expect(await called).not.toBeNull();
  });

  test("after its timeout if a body stalls half-way", async () => {
    const clock = new ManualClock();
    other.handler = (_req, res) => {
      res.writeHead(200, { "content-length": BYTES.length, "x-cask-node": UUID });
      res.write(BYTES.subarray(0, 4));
    };
    const body = await getBody(peer(clock));
    const chunks = body.chunks[Symbol.asyncIterator]();
    expect((await chunks.next()).value.toString()).toBe("what");
    const expectation = expect(chunks.next()).rejects.toMatchObject({ code: "PEER_SLOW" });
    await clock.advance(3_000);
    await expectation;
  });

  test("without an error of the node if only the reader is slow", async () => {
    const clock = new ManualClock();
    other.handler = (_req, res) => answer(res, 200, {}, BYTES);
    const body = await getBody(peer(clock));
    await clock.advance(60_000);
    expect(await collect(body.chunks)).toEqual(BYTES);
  });

  test("immediately on abort", async () => {
    other.handler = () => undefined;
    const controller = new AbortController();
    const expectation = expect(peer().has([KEY], controller.signal)).rejects.toThrow("enough");
    await until(() => requests.length > 0);
    controller.abort(new Error("enough"));
    await expectation;
  });

  test("a base URL at which another node responds is reported, until the right one does", async () => {
    const wrong = peer();
    other.handler = (_req, res) => error(res, 421, "WRONG_NODE");
    await wrong.has([KEY]).catch(() => undefined);
    expect(wrong.unreachableBecause).toContain("421");
    other.handler = (_req, res) => answer(res, 200, {}, '{"holdings":[{"state":"absent"}]}');
    await wrong.has([KEY]);
    expect(wrong.unreachableBecause).toBeNull();
  });

  test("a base URL at which no node responds is reported after a few requests", async () => {
    const wrong = peer();
    other.handler = (_req, res) => void res.destroy();
    const reported: boolean[] = [];
    for (let i = 0; i < PEER_UNREACHABLE_COUNT; i++) {
      reported.push(wrong.unreachableBecause !== null);
      await wrong.has([KEY]).catch(() => undefined);
    }
    expect([...reported, wrong.unreachableBecause !== null]).toEqual([...reported.map(() => false), true]);
  });

  test("rejects immediately if nothing listens", async () => {
    const free = createTcpServer().listen(0, "127.0.0.1");
    await once(free, "listening");
    const { port } = free.address() as AddressInfo;
    free.close();
    await once(free, "close");
    await expect(peerAt(port).get(KEY)).rejects.toMatchObject({ code: "PEER_FAILED" });
  });

  test("times out if connections are accepted but not served, as by a suspended process", async () => {
    const clock = new ManualClock();
    const sockets: Socket[] = [];
    const silent = createTcpServer((socket) => void sockets.push(socket)).listen(0, "127.0.0.1");
    await once(silent, "listening");
    const asked = peerAt((silent.address() as AddressInfo).port, clock).get(KEY);
    const expectation = expect(asked).rejects.toMatchObject({ code: "PEER_SLOW" });
    await until(() => sockets.length > 0);
    await clock.advance(3_000);
    await expectation;
    for (const socket of sockets) socket.destroy();
    silent.close();
  });

  test("slow readers of large blobs leave connections for short requests", async () => {
    const holdings = JSON.stringify({ holdings: [{ state: "absent" }] });
    other.handler = (req, res) => (req.method === "GET" ? beginLarge(res) : answer(res, 200, {}, holdings));
    const crowded = peer();
    const bodies = await Promise.all(Array.from({ length: 2 * PEER_REQUESTS_MAX_COUNT }, () => crowded.get(KEY)));
    expect(await crowded.has([KEY])).toEqual([{ state: "absent" }]);
    for (const body of bodies) body?.close();
  });

  test("rejects downloads beyond the limit", async () => {
    other.handler = (_req, res) => beginLarge(res);
    const crowded = peer();
    const bodies = await Promise.all(Array.from({ length: PEER_DOWNLOADS_MAX_COUNT }, () => crowded.get(KEY)));
    await expect(crowded.get(KEY)).rejects.toMatchObject({ code: "OVERLOADED" });
    bodies.pop()?.close();
    bodies.push(await crowded.get(KEY));
    for (const body of bodies) body?.close();
  });

  test("rejects waiting requests together with the first ones if a node has stopped responding", async () => {
    const clock = new ManualClock();
    other.handler = () => undefined;
    const silent = peer(clock);
    const calls = Array.from({ length: 3 * PEER_REQUESTS_MAX_COUNT }, () => silent.put(KEY, source));
    const ends = Promise.allSettled(calls);
    await until(() => requests.length === PEER_REQUESTS_MAX_COUNT);
    await clock.advance(PEER_STALL_TIMEOUT_MS + 1);
    for (const end of await ends) expect(end).toMatchObject({ status: "rejected", reason: { code: "PEER_SLOW" } });
    expect(requests).toHaveLength(PEER_REQUESTS_MAX_COUNT);
  });

  test("rejects a request that waits too long in the queue", async () => {
    const clock = new ManualClock();
    const held: ServerResponse[] = [];
    other.handler = (_req, res) => void held.push(res);
    const busy = peer(clock);
    const first = Array.from({ length: PEER_REQUESTS_MAX_COUNT }, () => busy.put(KEY, source).catch(() => undefined));
    await until(() => held.length === PEER_REQUESTS_MAX_COUNT);
    const late = expect(busy.put(KEY, source)).rejects.toMatchObject({ code: "OVERLOADED" });
    for (let waitedMs = 0; waitedMs < PEER_QUEUE_TIMEOUT_MS; waitedMs += PEER_STALL_TIMEOUT_MS / 2) {
      const restarted = jest.spyOn(clock, "timer").mockClear();
      for (const res of held) res.writeProcessing();
      await until(() => restarted.mock.calls.length === held.length);
      await clock.advance(PEER_STALL_TIMEOUT_MS / 2);
    }
    await late;
    for (const res of held) answer(res, 201);
    await Promise.all(first);
  });

  test("limits the number of concurrent requests and queues the others", async () => {
    const waiting: ServerResponse[] = [];
    other.handler = (_req, res) => void waiting.push(res);
    const busy = peer();
    const asked = Array.from({ length: PEER_REQUESTS_MAX_COUNT + 5 }, () => busy.get(KEY));
    await until(() => waiting.length >= PEER_REQUESTS_MAX_COUNT);
    for (let i = 0; i < 20; i++) await new Promise(setImmediate);
    expect(waiting).toHaveLength(PEER_REQUESTS_MAX_COUNT);
    other.handler = (_req, res) => error(res, 404, "NOT_FOUND");
    for (const res of waiting) error(res, 404, "NOT_FOUND");
    expect(await Promise.all(asked)).toEqual(asked.map(() => null));
  });

  test("rejects a request immediately if the queue is full", async () => {
    other.handler = () => undefined;
    const controller = new AbortController();
    const full = PEER_REQUESTS_MAX_COUNT + PEER_QUEUE_MAX_COUNT;
    const busy = peer();
    const asked = Array.from({ length: full }, () => busy.has([KEY], controller.signal));
    const ended = Promise.allSettled(asked);
    await expect(busy.has([KEY])).rejects.toMatchObject({ code: "OVERLOADED" });
    controller.abort(new Error("enough"));
    await ended;
  });
});
