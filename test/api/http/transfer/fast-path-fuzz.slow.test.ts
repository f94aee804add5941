import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { SystemRandom } from "../../../../src/core/random.ts";
import { type Conversation, conversation, type Keys } from "../../../support/fakes/fast-path-conversations.ts";
import { FastPathServer } from "../../../support/fakes/fast-path-server.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { RawClient, withoutDates } from "../../../support/processes/raw-client.ts";

/** `SEED=n npx jest test/api/http/transfer/fast-path-fuzz` replays a run. */
const seed = Number(process.env["SEED"] ?? Math.floor(new SystemRandom().next() * 2 ** 32));
const CONVERSATIONS_COUNT = 600;
const AT_ONCE_COUNT = 10;
const PATIENCE_MS = 8_000;

const IN_MEMORY = [0, 1, 300, 5_000, 40_000].map((size) => Buffer.alloc(size, `${size} `));
/** The handler and the fast path return these with a delay. */
const ON_DISK = [10, 3_000, 20_000].map((size) => Buffer.alloc(size, `-${size}`));
const KEYS: Keys = {
  getCached: IN_MEMORY.map(keyOfBytes),
  onDisk: ON_DISK.map(keyOfBytes),
  absent: [keyOfBytes(Buffer.from("nobody has this"))],
};
const DISK = new Map<Key, Buffer>(ON_DISK.map((bytes) => [keyOfBytes(bytes), bytes]));

async function turns(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** Uploads return their keys. Blobs come from memory or, with a delay, from a disk. */
async function serving(hasFastPath: boolean): Promise<FastPathServer> {
  const answer = async (req: IncomingMessage, res: ServerResponse) => {
    await turns(Number(req.headers["x-turns"] ?? 0));
    if (req.url === "/early") return res.end("early\n");
    if (req.method === "POST") return res.end(`${keyOfBytes(Buffer.concat(await req.toArray()))}\n`);
    const key = req.url?.split("/")[2] as Key;
    if (DISK.has(key)) await turns(2);
    return disk.has(key) ? onDisk.answer(req, res) : fastPath.answer(req, res);
  };
  // A client that disconnected needs no response.
  const handler: RequestListener = (req, res) => void answer(req, res).catch(() => res.destroy());
  const fastPath = new FastPathServer({ hasFastPath, handler });
  const disk = DISK;
  const onDisk = new FastPathServer({ hasFastPath: false });
  for (const bytes of IN_MEMORY) fastPath.add(bytes);
  for (const bytes of ON_DISK) onDisk.add(bytes);
  fastPath.read = async (key) => {
    await turns(1 + (key.charCodeAt(7) % 3));
    return disk.get(key) ?? null;
  };
  return fastPath.start();
}

/** Returns everything that the server sends. */
async function hold(server: FastPathServer, { pieces, last, answersCount }: Conversation): Promise<string> {
  const client = await RawClient.at(server.port);
  while (!server.endOf(client)) await turns(1);
  for (const { text, turnsCount } of pieces) {
    await server.sendPiece(client, text);
    await turns(turnsCount);
  }
  const isOver = async () => {
    const deadline = performance.now() + PATIENCE_MS;
    while (performance.now() < deadline && !client.socket.destroyed) {
      if ((client.received.toString("latin1").match(/HTTP\/1\.1 (?!100)/g)?.length ?? 0) >= answersCount) return;
      await turns(1);
    }
  };
  await isOver(); // a malformed request prevents responses that are not sent yet
  await server.sendPiece(client, last);
  const how = await Promise.race([client.closed.then(() => "closed"), sleep(PATIENCE_MS, "open", { ref: false })]);
  client.socket.destroy();
  return `${withoutDates(client.received.toString("latin1"))}[${how}]`;
}

test(`${CONVERSATIONS_COUNT} random conversations, split anywhere, get the same responses with and without the fast path`, async () => {
  const withFastPath = await serving(true);
  const without = await serving(false);
  let fetchesCount = 0;
  const holdBoth = async (index: number) => {
    const held = conversation(new SeededRandom(seed + index * 0x9e3779b1), KEYS);
    fetchesCount += held.fetchesCount;
    const [said, expected] = await Promise.all([hold(withFastPath, held), hold(without, held)]);
    if (said === expected) return;
    throw new Error(
      `seed ${seed}, conversation ` +
        `${index}:\n${JSON.stringify([...held.pieces, held.last], null, 1)}\nwithout the fast path: ` +
        `${brief(expected)}\nwith it: ${brief(said)}`,
    );
  };
  try {
    for (let i = 0; i < CONVERSATIONS_COUNT; i += AT_ONCE_COUNT)
      await Promise.all(Array.from({ length: AT_ONCE_COUNT }, (_, j) => holdBoth(i + j)));
    // Each request is answered once, by the fast path or by the handler.
    const { length: answeredCount } = withFastPath.answered;
    expect({ seed, count: withFastPath.handled.length + answeredCount }).toEqual({
      seed,
      count: without.handled.length,
    });
    expect([...new Set(withFastPath.answered)]).toEqual(["200"]);
    expect(answeredCount).toBeGreaterThan(fetchesCount / 5);
  } finally {
    await Promise.all([withFastPath.stop(), without.stop()]);
  }
}, 240_000); // it needs 15 s of CPU time, and a busy machine may give it a tenth of a core

/** Removes the bytes of blobs. */
function brief(said: string): string {
  return said.replace(/(-?\d+ ?)\1{20,}/g, "…").slice(-4_000);
}
