/**
 * `npm run campaign bench-index-latency [-- --rounds 20 --seconds 5 --rate 200]`: compares GET and POST of
 * blobs of 4 KiB on a node with an index in PostgreSQL and on two without. The nodes get the same
 * requests in turns, at a fixed rate. Prints the medians of all rounds. The difference between the
 * two nodes without an index is the error of the measurement. The database is in memory, because
 * usually it has a disk of its own.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { PostgresServer } from "../support/processes/postgres.ts";
import { type Server, startNode } from "./servers.ts";

const { values } = parseArgs({
  options: {
    rounds: { type: "string", default: "20" },
    seconds: { type: "string", default: "5" },
    rate: { type: "string", default: "200" },
  },
});
const rounds = Number(values.rounds);
const seconds = Number(values.seconds);
const rate = Number(values.rate);
const BLOB_BYTES = 4_096;

type Kind = "GET" | "POST";
const KINDS: readonly Kind[] = ["GET", "POST"];

class Measured {
  readonly server: Server;
  private readonly keys: string[] = [];
  private readonly rounds: Record<Kind, number[][]> = { GET: [], POST: [] };

  constructor(server: Server) {
    this.server = server;
  }

  async round(): Promise<void> {
    for (const kind of KINDS) this.rounds[kind].push([]);
    const requests: Promise<void>[] = [];
    const begunMs = performance.now();
    for (let i = 0; i < rate * seconds; i++) {
      await sleep(Math.max(0, begunMs + (i * 1_000) / rate - performance.now()));
      requests.push(this.request(i % 2 === 0 || this.keys.length === 0 ? "POST" : "GET"));
    }
    await Promise.all(requests);
  }

  private async request(kind: Kind): Promise<void> {
    const { url } = this.server;
    const key = this.keys[Math.floor(Math.random() * this.keys.length)];
    const body = randomBytes(BLOB_BYTES);
    const headers = { "content-type": "application/octet-stream", accept: "application/json" };
    const begunMs = performance.now();
    const answer = await (kind === "GET" ? fetch(`${url}/file/${key}/`) : fetch(url, { method: kind, headers, body }));
    const bytes = Buffer.from(await answer.arrayBuffer());
    this.rounds[kind].at(-1)?.push(performance.now() - begunMs);
    if (!answer.ok) throw new Error(`${kind} ${url}: ${answer.status}`);
    if (kind === "POST") this.keys.push((JSON.parse(bytes.toString()) as { key: string }).key);
  }

  /** Returns the median of all rounds in milliseconds. */
  quantile(kind: Kind, share: number): number {
    return at(
      this.rounds[kind].map((times) => at(times, share)),
      0.5,
    );
  }
}

function at(times: readonly number[], share: number): number {
  return [...times].sort((a, b) => a - b)[Math.floor(times.length * share)] ?? Number.NaN;
}

const folder = mkdtempSync(join(tmpdir(), "cask-latency-"));
const postgres = await PostgresServer.start({ parent: "/dev/shm" });
const nodes: Measured[] = [];
try {
  for (const settings of [{}, {}, { CASK_INDEX: postgres.url }]) {
    nodes.push(new Measured(await startNode({ name: "node", main: "dist/main.js", folder, settings })));
  }
  for (let i = 0; i < rounds * nodes.length; i++) {
    await (nodes[(i + Math.floor(i / nodes.length)) % nodes.length] as Measured).round();
  }
  for (const kind of KINDS) {
    for (const share of [0.5, 0.99]) {
      const [first, second, indexed] = nodes.map((node) => `${node.quantile(kind, share).toFixed(2)} ms`);
      process.stdout.write(`${kind} p${share * 100}: ${first} and ${second} without, ${indexed} with an index\n`);
    }
  }
} finally {
  await Promise.all(nodes.map(({ server }) => server.stop()));
  await postgres.remove();
  await sleep(1_000);
  rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
}
