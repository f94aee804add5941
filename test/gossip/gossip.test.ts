import { CaskError } from "../../src/core/errors.ts";
import { GOSSIP_STREAMS_MAX_COUNT } from "../../src/core/limits.ts";
import { SeededRandom } from "../../src/core/random.ts";
import { Gossip } from "../../src/gossip/gossip.ts";
import { ownEndpoint } from "../../src/gossip/own-endpoint.ts";
import { PROFILES } from "../../src/gossip/swim/timing.ts";
import { formatEndpoint } from "../../src/gossip/wire/endpoint.ts";
import type { StreamMessage } from "../../src/gossip/wire/messages.ts";
import { encodeStream } from "../../src/gossip/wire/stream-codec.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { isPending, spyLog, streamOf } from "../support/fakes/stub.ts";
import { MemoryNetwork } from "../support/gossip/memory-transport.ts";

const TIMEOUT_MS = PROFILES.local.tcpTimeoutMs;
const encoded = (message: StreamMessage) => encodeStream(null, message, new SeededRandom(1));
const streamWith = (chunks: AsyncIterable<Uint8Array>) => ({ chunks, end: jest.fn(), destroy: jest.fn() });

function start(
  name: string,
  { network = new MemoryNetwork(), clock = new ManualClock() } = {},
  encryption: "true" | "false" = "false",
) {
  const [port, onEvent] = [network.transport(), jest.fn()];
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
  const [sent, received] = [a.gossip.status(), b.gossip.status()];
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
  const [silent, caller] = [a.network.transport(), new AbortController()];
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
  expect([stream.end.mock.calls.length, stream.destroy.mock.calls.length]).toEqual([answers, 1 - answers]);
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
  expect([Object.values(gossip.status().drops), clock.pendingTimers, network.listening.size]).toEqual([[1], 0, 0]);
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
