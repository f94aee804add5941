import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { encodeMessage, encodeStreamMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import { type PacketMessage, type PushPull, VSN } from "../../../src/dht/gossip/wire/messages.ts";
import { ProcessCluster, SECRET, type Status, until } from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
beforeAll(async () => {
  // This profile gives a probe five seconds, so only a forged message, and no brief stall, can make a node suspect.
  cluster = await ProcessCluster.start(2, { CASK_REPLICATION: "2", CASK_GOSSIP_PROFILE: "wan" });
});
afterAll(() => cluster.stop());

const gossipPort = (index: number) => Number(cluster.node(index).settings["CASK_GOSSIP_PORT"]);
const membersOf = ({ members, gossip }: Status) => ({ members, names: gossip?.members.map(({ name }) => name).sort() });

function aliveNamed(node: string, incarnation: number): PacketMessage {
  const meta = Buffer.from(JSON.stringify({ uuid: node, base_url: "http://127.0.0.1:1", writeable: true }));
  return { type: "alive", incarnation, node, addr: Uint8Array.of(127, 0, 0, 1), port: 1, meta, vsn: VSN };
}

async function receivedPings(): Promise<number> {
  return (await cluster.node(0).status()).gossip?.messagesIn["ping"]?.count ?? 0;
}

/** Sends packets from one port, and returns the responses. */
async function sendPackets(packets: readonly Uint8Array[]): Promise<Buffer[]> {
  const socket = createSocket("udp4");
  const answers: Buffer[] = [];
  socket.on("message", (bytes) => void answers.push(bytes));
  socket.bind(0, "127.0.0.1");
  await once(socket, "listening");
  for (const packet of packets) await new Promise((sent) => socket.send(packet, gossipPort(0), "127.0.0.1", sent));
  // The node reads its socket in order, so it has handled these packets once it has a later ping of its peer.
  const before = await receivedPings();
  await until("the node has received a later packet", async () => (await receivedPings()) > before);
  await new Promise<void>((done) => socket.close(() => done()));
  return answers;
}

async function sendStream(bytes: Uint8Array): Promise<Buffer> {
  const socket = connect(gossipPort(0), "127.0.0.1");
  const received: Buffer[] = [];
  socket.on("data", (chunk: Buffer) => void received.push(chunk)).on("error", () => undefined);
  await once(socket, "connect");
  socket.end(bytes);
  await new Promise((resolve) => socket.once("close", resolve));
  return Buffer.concat(received);
}

describe("a host without the key", () => {
  test("receives nothing and changes nothing with UDP packets", async () => {
    const before = membersOf(await cluster.node(0).status());
    const ping: PacketMessage = { type: "ping", seqNo: 1, node: "node0" };
    const forged: PacketMessage[] = [
      ping,
      aliveNamed("stranger", 1),
      aliveNamed("node1", 2 ** 32 - 1),
      { type: "dead", incarnation: 2 ** 32 - 1, node: "node1", from: "node1" },
      { type: "suspect", incarnation: 2 ** 31, node: "node0", from: "node1" },
    ];
    const inventions = Array.from({ length: 2_000 }, (_, i) => encodeMessage(aliveNamed(`invented${i}`, 1)));
    expect(await sendPackets([...forged.map((message) => encodeMessage(message)), ...inventions])).toEqual([]);
    const after = await cluster.node(0).status();
    expect(membersOf(after)).toEqual({ ...before, members: expect.anything() });
    expect(after.members.map(({ uuid, state }) => [uuid, state])).toEqual([["node1", "alive"]]);
    const refused = Object.values(after.gossip?.drops ?? {}).reduce((sum, count) => sum + count, 0);
    expect(refused).toBeGreaterThan(100);
  });

  test("receives nothing through TCP connections, whatever it sends", async () => {
    const pushPull: PushPull = { type: "pushPull", join: true, nodes: [], userState: Buffer.alloc(0) };
    for (const bytes of [
      encodeStreamMessage(pushPull),
      encodeStreamMessage({ type: "ping", seqNo: 1, node: "node0" }),
      Buffer.from("GET / HTTP/1.1\r\n\r\n"),
      Buffer.from([10, 0, 0, 0, 40, 1, ...Array(39).fill(7)]),
      Buffer.alloc(0),
    ]) {
      expect((await sendStream(bytes)).length).toBe(0);
    }
  });

  test("changes nothing when it replays a captured packet", async () => {
    // What a node sends to this test, which it considers a neighbor.
    const { packets, streams } = await captureFrom();
    expect(streams.length).toBeGreaterThan(0);
    const before = (await cluster.node(0).status()).gossip?.members.map(({ name }) => name).sort();
    await sendPackets(packets);
    for (const stream of streams) expect((await sendStream(stream)).includes(SECRET)).toBe(false);
    const after = (await cluster.node(0).status()).gossip?.members.map(({ name }) => name).sort();
    expect(after).toEqual(expect.arrayContaining(before ?? []));
    expect((await cluster.node(0).status()).members.find(({ uuid }) => uuid === "node1")?.state).toBe("alive");
    for (const bytes of [...packets, ...streams]) {
      expect(bytes.includes(SECRET)).toBe(false);
      expect(bytes.includes("base_url")).toBe(false);
    }
  });
});

/**
 * Returns everything that a node with the same secret sends to a port configured as its neighbor.
 */
async function captureFrom(): Promise<{ packets: Buffer[]; streams: Buffer[] }> {
  const streams: Buffer[] = [];
  const packets: Buffer[] = [];
  const server = createServer((socket) => {
    const chunks: Buffer[] = [];
    socket.on("data", (chunk: Buffer) => void chunks.push(chunk)).on("error", () => undefined);
    socket.on("end", () => {
      streams.push(Buffer.concat(chunks));
      socket.end();
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const udp = createSocket("udp4").on("message", (bytes) => void packets.push(bytes));
  udp.bind(port, "127.0.0.1");
  await once(udp, "listening");
  const lone = await ProcessCluster.prepare(1, {
    CASK_UUID: "lone",
    CASK_CLUSTER_SECRET: SECRET,
    CASK_NEIGHBORS: `127.0.0.1:${port}`,
  });
  lone.node(0).start();
  try {
    await until("the node tries to join", async () => streams.length > 0);
  } finally {
    await lone.stop();
    server.close();
    udp.close();
  }
  return { packets, streams };
}
