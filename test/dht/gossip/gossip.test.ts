import dns from "node:dns/promises";
import { CaskError } from "../../../src/core/errors.ts";
import { GOSSIP_STREAMS_MAX_COUNT } from "../../../src/core/limits.ts";
import { Gossip } from "../../../src/dht/gossip/gossip.ts";
import { ownEndpoint } from "../../../src/dht/gossip/own-endpoint.ts";
import { BroadcastQueue } from "../../../src/dht/gossip/swim/broadcast-queue.ts";
import { Swim } from "../../../src/dht/gossip/swim/swim.ts";
import { PROFILES } from "../../../src/dht/gossip/swim/timing.ts";
import { formatEndpoint } from "../../../src/dht/gossip/wire/endpoint.ts";
import { encodeMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import type { StreamMessage } from "../../../src/dht/gossip/wire/messages.ts";
import { makeCompound } from "../../../src/dht/gossip/wire/packet-codec.ts";
import { encodeStream } from "../../../src/dht/gossip/wire/stream-codec.ts";
import { systemError } from "../../conformance/steps.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { isPending, spyLog, streamOf } from "../../support/fakes/stub.ts";
import { MemoryNetwork } from "../../support/gossip/memory-transport.ts";

const TIMEOUT_MS = PROFILES.local.tcpTimeoutMs;
const encoded = (message: StreamMessage) => encodeStream(null, message, new SeededRandom(1));
const streamWith = (chunks: AsyncIterable<Uint8Array>) => ({ chunks, end: jest.fn(), destroy: jest.fn() });

function start(
  name: string,
  { network = new MemoryNetwork(), clock = new ManualClock() } = {},
  encryption: "true" | "accept" | "false" = "false",
) {
  const port = network.transport();
  const onEvent = jest.fn();
  const gossip = new Gossip({
    ...port,
    name,
    profile: "local",
    encryption,
    secrets: ["a secret"],
    metadata: () => Buffer.from("{}"),
    clock,
    random: new SeededRandom(1),
    log: spyLog(),
  });
  gossip.start(onEvent);
  return { ...port, network, clock, gossip, onEvent };
}

test("one node counts as received what the other counts as sent, and learns that it leaves", async () => {
  const a = start("a");
  const b = start("b", a);
  await a.clock.advance(100);
  await a.gossip.join(b.endpoint);
  await a.clock.advance(3_000);
  const sent = a.gossip.status();
  const received = b.gossip.status();
  expect(received).toMatchObject({ packetsIn: sent.packetsOut, streamBytesIn: sent.streamBytesOut, encrypted: false });
  expect(received.messagesIn).toEqual(sent.messagesOut);
  expect(sent.messagesOut.pushPull?.bytes).toBe(sent.streamBytesOut);
  expect(sent.packetsOut.count + received.packetsOut.count).toBe(a.network.packets);
  expect(sent.members).toContainEqual(expect.objectContaining({ name: "b", stateForMs: 3_000 }));
  const left = a.gossip.leave(60_000);
  await a.clock.advance(2_000);
  expect(await isPending(left)).toBe(false);
  expect(b.onEvent).toHaveBeenLastCalledWith(expect.objectContaining({ kind: "left" }));
});

test.each([
  [encoded({ type: "error", error: "no" }), "refuses: no"],
  [encoded({ type: "ack", seqNo: 1, payload: null }), "unexpected response"],
  [encoded({ type: "error", error: "no" }).subarray(0, 3), "in the middle of a message"],
])("a join fails after a wrong response, and closes its connection (%#)", async (bytes, message) => {
  const { gossip, transport, endpoint } = start("a");
  const stream = streamWith(streamOf(bytes.subarray(0, 1), bytes.subarray(1)));
  transport.dial = async () => stream;
  await expect(gossip.join(endpoint)).rejects.toThrow(message);
  expect(stream.destroy).toHaveBeenCalled();
});

test.each(["PEER_SLOW", "STOPPING", "STALLED"])("a join without a response ends with %s", async (code) => {
  const a = start("a");
  const silent = a.network.transport();
  const caller = new AbortController();
  silent.transport.receive({ packet: jest.fn(), stream: jest.fn() });
  const joined = a.gossip.join(silent.endpoint, caller.signal).catch((error) => error.code);
  await settle();
  if (code === "STOPPING") await a.gossip.stop();
  if (code === "STALLED") caller.abort(new CaskError(code, "by the caller"));
  await a.clock.advance(TIMEOUT_MS);
  expect(await joined).toBe(code);
});

test.each([
  ["its own ping", "false", encoded({ type: "ping", seqNo: 1, node: "a" }), 1],
  ["a ping for another node", "false", encoded({ type: "ping", seqNo: 1, node: "b" }), 0],
  ["nonsense", "false", Buffer.of(99), 1],
  ["nonsense", "true", Buffer.of(99), 0],
] as const)("answers %s or disconnects, with encryption %s", async (_what, encryption, bytes, answers) => {
  const { gossip, clock } = start("a", {}, encryption);
  const stream = streamWith(streamOf(bytes));
  gossip.stream(stream);
  await settle();
  expect(stream.end.mock.calls.length).toEqual(answers);
  expect(stream.destroy.mock.calls.length).toEqual(1 - answers);
  await clock.advance(TIMEOUT_MS);
  expect(stream.destroy).toHaveBeenCalled();
});

test("limits the number and the time of connections", async () => {
  const { gossip, clock } = start("a");
  const connect = () => {
    const read = Promise.withResolvers<IteratorResult<Uint8Array>>();
    const stream = streamWith({ [Symbol.asyncIterator]: () => ({ next: () => read.promise }) });
    gossip.stream(stream);
    return stream.destroy.mockImplementation(() => read.reject(new Error("closed")));
  };
  for (let i = 0; i < GOSSIP_STREAMS_MAX_COUNT; i++) expect(connect()).not.toHaveBeenCalled();
  expect(connect()).toHaveBeenCalled();
  await clock.advance(TIMEOUT_MS);
  expect(gossip.status().drops).toEqual({ busy: 1, broken: GOSSIP_STREAMS_MAX_COUNT });
  expect(connect()).not.toHaveBeenCalled();
});

test("counts refused packets, and does nothing after it has stopped", async () => {
  const { gossip, clock, endpoint, network } = start("a");
  gossip.packet(Buffer.of(99), endpoint);
  await gossip.stop();
  gossip.packet(Buffer.of(99), endpoint);
  expect(Object.values(gossip.status().drops)).toEqual([1]);
  expect(clock.pendingTimers).toBe(0);
  expect(network.listening.size).toBe(0);
});

test.each([
  [{}, "[0:0:0:0:0:0:0:1]:1"],
  [{ host: "127.0.0.2" }, "127.0.0.2:1"],
  [{ advertise: { host: "127.0.0.3", port: 2 } }, "127.0.0.3:2"],
  [{ baseUrl: "http://0.0.0.0" }, "BAD_CONFIG"],
])("with %j, the address for other nodes is %s", async (more, expected) => {
  const found = ownEndpoint({ advertise: undefined, host: "::", port: 1, baseUrl: "http://[::1]", ...more });
  expect(await found.then(formatEndpoint, ({ code }) => code)).toBe(expected);
});

afterEach(() => jest.restoreAllMocks());

test("a name is resolved with IPv4 first, and one without an address is a wrong setting", async () => {
  const cause = new Error("ENOTFOUND");
  const lookup = jest
    .spyOn(dns, "lookup")
    .mockResolvedValueOnce([{ address: "::1" }, { address: "127.0.0.1" }] as never)
    .mockRejectedValue(cause);
  const find = () => ownEndpoint({ advertise: undefined, host: "localhost", port: 1, baseUrl: "" });
  expect(formatEndpoint(await find())).toBe("127.0.0.1:1");
  expect(lookup.mock.calls).toEqual([["localhost", { all: true }]]);
  await expect(find()).rejects.toMatchObject({ code: "BAD_CONFIG", cause });
});

test("counts a packet, its messages and its refused parts", () => {
  const { gossip, endpoint } = start("a");
  gossip.packet(makeCompound([encodeMessage({ type: "nack", seqNo: 1 }), Buffer.of(99)]), endpoint);
  expect(gossip.stats.snapshot()).toEqual({
    packetsIn: { count: 1, bytes: 16 },
    packetsOut: { count: 0, bytes: 0 },
    streamBytesIn: 0,
    streamBytesOut: 0,
    messagesIn: { nack: { count: 1, bytes: 9 } },
    messagesOut: {},
    drops: { type: 1 },
  });
});

test("32 exchanges run at a time, and 256 wait until their callers give up", async () => {
  const { gossip, transport, endpoint } = start("a");
  const dial = jest.spyOn(transport, "dial").mockReturnValue(new Promise(() => undefined));
  for (let i = 0; i < 287; i++) void gossip.join(endpoint);
  const caller = new AbortController();
  const last = gossip.join(endpoint, caller.signal);
  await expect(gossip.join(endpoint)).rejects.toMatchObject({ code: "OVERLOADED" });
  caller.abort("enough");
  await expect(last).rejects.toBe("enough");
  expect(dial).toHaveBeenCalledTimes(32);
});

test("a leave is checked every 20 ms until its time is over, and a stop waits for the transport", async () => {
  const { gossip, clock, transport } = start("a");
  jest.spyOn(Swim.prototype, "hasLeft").mockReturnValue(false);
  const left = gossip.leave(40).then(() => clock.nowMs());
  await clock.advance(100);
  transport.stop = () => new Promise(() => undefined);
  expect(await left).toBe(40);
  expect(await isPending(gossip.stop())).toBe(true);
});

const STATE = encoded({ type: "pushPull", join: false, nodes: [], userState: Buffer.of() });

test.each<[string, (node: ReturnType<typeof start>) => unknown]>([
  ["a packet", ({ gossip, endpoint }) => gossip.packet(Buffer.of(8), endpoint)],
  ["a join", ({ gossip, endpoint }) => gossip.join(endpoint)],
  ["a push/pull of another node", ({ gossip }) => gossip.stream(streamWith(streamOf(STATE)))],
  ["new metadata", ({ gossip }) => gossip.updateMeta(Buffer.of())],
  ["a leave", ({ gossip }) => gossip.leave(0)],
])("work that %s makes due is done at once", async (_name, act) => {
  const node = start("a");
  expect(node.clock.pendingTimers).toBe(1);
  node.transport.dial = async () => streamWith(streamOf(STATE));
  jest.spyOn(Swim.prototype, "nextDueMs").mockReturnValueOnce(0).mockReturnValue(Number.POSITIVE_INFINITY);
  const tick = jest.spyOn(Swim.prototype, "tick");
  await act(node);
  await node.clock.advance(1_000);
  expect(tick.mock.calls).toEqual([[0]]);
  expect(node.clock.pendingTimers).toBe(0);
});

test.each([
  [249, []],
  [250, [[250, 1_250]]],
])("a timer that is %i ms late is reported as the pauses %j", async (lateMs, pauses) => {
  const clock = new ManualClock();
  await clock.advance(1_000 + lateMs);
  jest.spyOn(Swim.prototype, "nextDueMs").mockReturnValueOnce(1_000);
  const lagged = jest.spyOn(Swim.prototype, "lagged");
  start("a", { clock });
  await clock.advance(0);
  expect(lagged.mock.calls).toEqual(pauses);
});

test.each([
  ["answered", encoded({ type: "ack", seqNo: 7, payload: null })],
  ["silent", encoded({ type: "ack", seqNo: 8, payload: null })],
  ["refused", new CaskError("PEER_FAILED", "no", systemError("ECONNREFUSED"))],
  ["silent", new Error("no")],
])("a ping over TCP counts as %s (%#)", async (outcome, response) => {
  jest
    .spyOn(Swim.prototype, "nextDueMs")
    .mockReturnValueOnce(1)
    .mockReturnValueOnce(99)
    .mockReturnValueOnce(2)
    .mockReturnValue(99);
  const { clock, transport, endpoint } = start("a");
  transport.dial = async () => (response instanceof Error ? Promise.reject(response) : streamWith(streamOf(response)));
  const tick = jest
    .spyOn(Swim.prototype, "tick")
    .mockReturnValueOnce([{ do: "streamPing", to: endpoint, node: "b", seqNo: 7, timeoutMs: 50 }]);
  const pinged = jest.spyOn(Swim.prototype, "streamPinged");
  await clock.advance(2);
  expect(pinged.mock.calls).toEqual([[7, outcome, 1]]);
  expect(tick.mock.calls).toEqual([[1], [2]]);
  expect(clock.pendingTimers).toBe(1);
});

test("only the request of a join is marked as one, and both sides report the other", async () => {
  const merge = jest.spyOn(Swim.prototype, "merge");
  const a = start("a");
  const b = start("b", a);
  await a.gossip.join(b.endpoint);
  a.gossip.updateMeta(Buffer.of(1));
  expect([a, b].map(({ onEvent }) => onEvent.mock.calls.map(([{ kind }]) => kind))).toEqual([
    ["joined", "updated"],
    ["joined"],
  ]);
  await a.clock.advance(1_500);
  expect(merge.mock.calls.map(([{ join }]) => join)).toEqual([true, false, false, false, false, false]);
});

test("a node that accepts both modes remembers who needs encryption, and uses renewed secrets", async () => {
  const a = start("a", {}, "accept");
  const b = start("b", a, "true");
  const dial = jest.spyOn(a.transport, "dial");
  for (let i = 0; i < 2; i++) await a.gossip.join(b.endpoint);
  expect(dial).toHaveBeenCalledTimes(3);
  a.gossip.renewSecrets(["another"]);
  await expect(a.gossip.join(b.endpoint)).rejects.toMatchObject({ code: "PEER_FAILED" });
});

test("broadcasts leave room for all layers in a packet of 1,400 bytes", async () => {
  const take = jest.spyOn(BroadcastQueue.prototype, "take");
  const a = start("a", {}, "true");
  await a.gossip.join(start("b", a, "true").endpoint);
  await a.gossip.leave(0);
  expect(take.mock.calls).toMatchObject([[{ bytes: 1_360 }]]);
});
