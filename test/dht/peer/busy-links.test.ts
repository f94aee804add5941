import type { ServerResponse } from "node:http";
import { PUT_WAIT_MAX_MS } from "../../../src/dht/peer/http-peer.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { SendWindow } from "../../../src/dht/peer/send-window.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { answer, KEY, OtherNode, source, until } from "../../support/processes/other-node.ts";

const other = new OtherNode();
const BULKY = sourceOfBytes(Buffer.alloc(600_000));
let testCount = 0;

/** A node that answers questions at once, and leaves uploads open. */
function setUp(headers = {}) {
  const clock = new ManualClock();
  const prefix = `/test${++testCount}`;
  const peer = other.peer(clock, prefix);
  const held: ServerResponse[] = [];
  const failedMs: number[] = [];
  const holdings = JSON.stringify({ holdings: [{ state: "absent", inTransit: true }] });
  other.handler = (req, res) => {
    if (!req.url?.startsWith(prefix)) return; // from the previous test
    if (req.method === "PUT" || req.url.endsWith("/batch/")) held.push(res);
    else answer(res, 200, headers, holdings);
  };
  const put = (count: number, what = BULKY) => {
    const begunMs = clock.nowMs();
    for (let i = 0; i < count; i++) peer.put(KEY, what).catch(() => failedMs.push(Math.round(clock.nowMs() - begunMs)));
  };
  return { clock, peer, held, failedMs, put };
}

test.each([
  ["answers other requests", {}, 23_000],
  ["answers other requests, but its storage hangs", { "x-cask-hanging": "true" }, 3_000],
])("if a peer %s (%j), an upload without progress fails after %i ms", async (_, headers, ms) => {
  const { clock, peer, held, failedMs, put } = setUp(headers);
  put(1, source);
  await until(() => held.length === 1);
  for (let i = 0; i < 24; i++) {
    await peer.has([KEY]);
    await clock.advance(1_000);
  }
  expect(failedMs).toEqual([ms]);
});

test("all uploads to a silent peer fail after one timeout, also those that wait for their turn", async () => {
  const { clock, peer, held, failedMs, put } = setUp();
  put(20);
  await until(() => held.length === 4);
  await clock.advance(3_000);
  expect([failedMs, peer.isLinkBusy]).toEqual([Array(20).fill(3_000), false]);
});

test("a single small replica gets the time of an upload too", async () => {
  const { clock, peer, held, failedMs, put } = setUp();
  put(1, sourceOfBytes(Buffer.alloc(4_000)));
  await until(() => held.length === 1);
  for (let i = 0; i < 24; i++) {
    await peer.has([KEY]);
    await clock.advance(1_000);
  }
  expect(failedMs).toEqual([23_000]);
});

test("a burst of small replicas goes out without waiting for a response", async () => {
  const { clock, held, put } = setUp();
  put(64, sourceOfBytes(Buffer.alloc(32_000)));
  await until(() => held.length === 3);
  await clock.advance(PUT_WAIT_MAX_MS);
  await until(() => held.length === 4);
  expect(held.map(({ req }) => Number(req.headers["content-length"]))).toEqual(Array(4).fill(16 * 32_024));
});

test("batches take turns on the wire and tell that it is busy, but tiny replicas never wait for them", async () => {
  const { peer, held, put } = setUp();
  put(40, sourceOfBytes(Buffer.alloc(500_000)));
  await until(() => held.length === 5);
  expect(held[0]?.req.headers["x-cask-keys"]).toBe(KEY);
  put(40); // together, they are more than the requests with blobs that may run
  put(1, sourceOfBytes(Buffer.alloc(4_000)));
  await until(() => held.length === 6);
  expect(held[5]?.req.headers["content-length"]).toBe("4024");
  held[5]?.socket?.write("HTTP/1.1 102 Processing\r\nx-cask-awaits-bytes: true\r\n\r\n");
  await until(() => peer.isLinkBusy);
  held[0]?.writeProcessing();
  await until(() => held.length === 7);
});

test("broken connections give up their places while the peer answers on others", async () => {
  const { clock, peer, held, failedMs, put } = setUp();
  put(20);
  await until(() => held.length === 4);
  for (let i = 0; i < 3; i++) {
    await peer.has([KEY]);
    await clock.advance(1_000);
  }
  await until(() => held.length >= 8);
  await peer.has([KEY]);
  expect([held.length, failedMs]).toEqual([8, []]);
});

test("questions don't queue behind uploads", async () => {
  const { peer, put } = setUp();
  put(100);
  expect(await peer.has([KEY])).toEqual([{ state: "absent", inTransit: true }]);
});

test("a replica keeps its place on the wire while the peer awaits its bytes, but not while the disk works", async () => {
  const { peer, held, put } = setUp();
  put(5);
  await until(() => held.length === 4);
  held[0]?.socket?.write("HTTP/1.1 102 Processing\r\nx-cask-awaits-bytes: true\r\n\r\n");
  await until(() => peer.isLinkBusy);
  await peer.has([KEY]);
  expect(held).toHaveLength(4);
  held[0]?.writeProcessing();
  await until(() => held.length === 5);
});

test.each([
  [2_000, 5],
  [100, 10],
  [1, 34],
])("if a replica leaves the wire every %i ms, %i are on it after thirty have left", async (gapMs, expected) => {
  const clock = new ManualClock();
  const window = new SendWindow(clock, () => true);
  let count = 0;
  for (let i = 0; i < 100; i++) {
    if (window.tryEnter(1)) count++;
    else void window.wait(1, new AbortController().signal).then(() => count++);
  }
  for (let i = 0; i < 30; i++) {
    await clock.advance(gapMs);
    count--;
    window.leave(1);
  }
  await settle();
  expect(count).toBe(expected);
});
