import { Socket as UdpSocket } from "node:dgram";
import { getEventListeners, once } from "node:events";
import { createServer, Server } from "node:net";
import { networkInterfaces } from "node:os";
import { type GossipStream, isRefusedConnection, NetTransport } from "../../../src/dht/gossip/net-transport.ts";
import { formatEndpoint } from "../../../src/dht/gossip/wire/endpoint.ts";
import type { Endpoint } from "../../../src/dht/gossip/wire/messages.ts";
import { systemError } from "../../conformance/steps.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { collect } from "../../support/storage/store-blob.ts";

const started: NetTransport[] = [];
afterEach(() => Promise.all(started.splice(0).map((transport) => transport.stop())));
const never = new AbortController().signal;

async function listen(host = "127.0.0.1", onStream: (stream: GossipStream) => void = (stream) => stream.destroy()) {
  const transport = new NetTransport({ host, port: 0 });
  started.push(transport);
  const packets: Array<{ text: string; from: Endpoint }> = [];
  transport.receive({
    packet: (bytes, from) => void packets.push({ text: Buffer.from(bytes).toString(), from }),
    stream: onStream,
  });
  const port = await transport.start();
  return { transport, packets, endpoint: { addr: Uint8Array.of(127, 0, 0, 1), port } };
}

async function until(condition: () => boolean): Promise<void> {
  for (let i = 0; i < 200 && !condition(); i++) await new Promise((done) => setTimeout(done, 10));
  expect(condition()).toBe(true);
}

test("receives packets and streams on one port, with the address of the sender", async () => {
  const one = await listen();
  const other = await listen("127.0.0.1", (stream) => {
    void collect(stream.chunks).then((bytes) => stream.end(Buffer.from(`got ${bytes}`)));
  });
  one.transport.send(other.endpoint, Buffer.from("a packet"));
  await until(() => other.packets.length > 0);
  expect(other.packets[0]?.text).toBe("a packet");
  expect(formatEndpoint(other.packets[0]?.from as Endpoint)).toBe(formatEndpoint(one.endpoint));
  const stream = await one.transport.dial(other.endpoint, never);
  stream.end(Buffer.from("a stream"));
  expect((await collect(stream.chunks)).toString()).toBe("got a stream");
});

test("can respond to a message before the sender closes its side", async () => {
  const other = await listen("127.0.0.1", async (stream) => {
    for await (const chunk of stream.chunks) {
      stream.end(Buffer.from(`answer to ${Buffer.from(chunk)}`));
      break;
    }
  });
  const { connect } = await import("node:net");
  const socket = connect(other.endpoint.port, "127.0.0.1");
  socket.write("first"); // without closing its side
  const [answer] = (await once(socket, "data")) as [Buffer];
  expect(answer.toString()).toBe("answer to first");
  socket.destroy();
});

test("rejects with PEER_FAILED if nothing listens, and closes a connection on abort, even while connecting", async () => {
  const gone = await listen();
  await gone.transport.stop();
  const one = await listen();
  const refused: unknown = await one.transport.dial(gone.endpoint, never).catch((error) => error);
  expect(refused).toMatchObject({ code: "PEER_FAILED" });
  expect(isRefusedConnection(refused)).toBe(true);
  const held: GossipStream[] = [];
  const other = await listen("127.0.0.1", (stream) => void held.push(stream));
  const controller = new AbortController();
  const stream = await one.transport.dial(other.endpoint, controller.signal);
  const reading = expect(collect(stream.chunks)).rejects.toBeDefined();
  controller.abort(new Error("enough"));
  await reading;
  const aborted: unknown = await one.transport.dial(other.endpoint, controller.signal).catch((error) => error);
  expect(String(aborted)).toBe("Error: enough");
  expect(isRefusedConnection(aborted)).toBe(false);
});

test("reports a port that is in use, and the setting to change", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as { port: number };
  const transport = new NetTransport({ host: "127.0.0.1", port });
  await expect(transport.start()).rejects.toMatchObject({
    code: "BAD_CONFIG",
    message: expect.stringContaining("set CASK_GOSSIP_PORT"),
  });
  server.close();
});

const hasIPv6 = Object.values(networkInterfaces())
  .flat()
  .some((address) => address?.family === "IPv6");
if (!hasIPv6) console.log("net-transport.test: IPv6 is skipped, this machine has none");
(hasIPv6 ? test : test.skip)("sends and receives over IPv4 when it listens on all IPv6 addresses", async () => {
  const dual = await listen("::");
  const four = await listen();
  dual.transport.send(four.endpoint, Buffer.from("to IPv4"));
  four.transport.send(dual.endpoint, Buffer.from("from IPv4"));
  await until(() => four.packets.length > 0 && dual.packets.length > 0);
  expect(four.packets[0]?.text).toBe("to IPv4");
  expect(dual.packets[0]?.text).toBe("from IPv4");
  expect(dual.packets[0]?.from.addr).toHaveLength(4);
});

afterEach(() => jest.restoreAllMocks());

test.each([
  ["EADDRINUSE", 20, "set CASK_GOSSIP_PORT"],
  ["EACCES", 1, "check CASK_HOST"],
])("after %s for UDP, tries %i free ports and closes each", async (code, tries, advice) => {
  const cause = systemError(code);
  const listening = jest.spyOn(Server.prototype, "listen");
  const close = jest.spyOn(UdpSocket.prototype, "close");
  jest.spyOn(UdpSocket.prototype, "bind").mockImplementation(function (this: UdpSocket) {
    setImmediate(() => this.emit("error", cause));
    return this;
  });
  await expect(listen()).rejects.toMatchObject({ message: expect.stringContaining(advice), cause });
  expect(listening.mock.calls).toEqual(Array(tries).fill([0, "127.0.0.1"]));
  expect(listening.mock.contexts).toMatchObject(Array(tries).fill({ listening: false, maxConnections: 128 }));
  expect(close).toHaveBeenCalledTimes(tries);
});

test("binds UDP to its host, survives errors of packets, and sends nothing to an invalid address", async () => {
  const bind = jest.spyOn(UdpSocket.prototype, "bind");
  const send = jest.spyOn(UdpSocket.prototype, "send").mockImplementation();
  const { transport, endpoint } = await listen();
  const udp = bind.mock.contexts[0] as UdpSocket;
  expect(udp.address().address).toBe("127.0.0.1");
  expect(udp.emit("error", new Error("ICMP"))).toBe(true);
  for (const change of [{ port: 0 }, { addr: Buffer.of(1) }, {}])
    transport.send({ ...endpoint, ...change }, Buffer.of(1));
  expect(send.mock.calls).toEqual([[Buffer.of(1), endpoint.port, "127.0.0.1", expect.any(Function)]]);
});

test("can respond long after the request has ended, and leaves no listener on the signal", async () => {
  const { transport, endpoint } = await listen("127.0.0.1", async (stream) => {
    for await (const _chunk of stream.chunks) break;
    await settle();
    stream.end(Buffer.from("late"));
  });
  const { signal } = new AbortController();
  const stream = await transport.dial(endpoint, signal);
  stream.end(Buffer.of(1));
  expect(String(await collect(stream.chunks))).toBe("late");
  await until(() => getEventListeners(signal, "abort").length === 0);
});

test("a connection that is aborted while it opens rejects with the reason, and a stop ends open ones", async () => {
  const { transport, endpoint } = await listen("127.0.0.1", () => undefined);
  const caller = new AbortController();
  const dialing = transport.dial(endpoint, caller.signal);
  caller.abort("enough");
  await expect(dialing).rejects.toBe("enough");
  const stream = await transport.dial(endpoint, never);
  await Promise.all([expect(collect(stream.chunks)).rejects.toBeDefined(), transport.stop()]);
});
