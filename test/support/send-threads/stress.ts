/** Many large downloads at once from a real node, by clients that end their connections in every way. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { type NodeProcess, ProcessCluster } from "../processes/processes.ts";
import { type Content, distinctBytes, storeBlob, storeInParts, storeObject } from "./contents.ts";
import { countsOf, type ThreadFaults, watchThreads } from "./watched-threads.ts";

const CLIENTS_COUNT = 16;
const DOWNLOADS_PER_UPLOAD = 50;
const RECENT_COUNT = 64;
const SHORTEST_BYTES = MIB + 256 * KIB;
const STALL_MS = 1_000;

/** What a client does in the middle of a response. With `garbage`, it sends a malformed request. */
type Manner = "reads" | "resets" | "closes" | "halfCloses" | "garbage" | "pauses" | "stalls";

const MANNERS = Object.entries({
  reads: 40,
  resets: 30,
  closes: 8,
  halfCloses: 8,
  garbage: 8,
  pauses: 5,
  stalls: 1,
}).flatMap(([manner, percent]) => new Array<Manner>(percent).fill(manner as Manner));

export interface StressOptions extends ThreadFaults {
  readonly downloadCount: number;
  readonly seed: number;
  /** The Node.js of the node. */
  readonly program?: string;
}

/** Ends early at the first fault. */
export async function stressDownloads(options: StressOptions) {
  const cluster = await ProcessCluster.prepare(1, {
    CASK_REPLICATION: "1",
    CASK_WRITE_TIMEOUT: String(STALL_MS / 1_000),
    CASK_MEMORY: "2GiB",
  });
  const node = cluster.node(0);
  try {
    node.program = options.program ?? node.program;
    watchThreads(node, options);
    // Every byte is compared anyway, and the checksums of pooled buffers would take most of the node's time.
    node.preload += ';delete globalThis[Symbol.for("cask.checksBuffers")];';
    node.start();
    await cluster.untilFormed();
    const stress = new Stress(node, options);
    await stress.run();
    const { faults, counts } = stress;
    const threads = await countsOf(node);
    await node.kill();
    const { copies, wrong } = await node.copies.verify();
    if (wrong > 0) faults.push(`${wrong} files have wrong bytes`);
    faults.push(...(node.output.match(/.*(corrupt|EBADF|garbage collection|INTERNAL).*/g) ?? []));
    return { faults, ...counts, ...threads, verifiedFileCount: copies };
  } finally {
    await cluster.stop();
  }
}

class Stress {
  readonly faults: string[] = [];
  readonly counts = { downloadCount: 0, completeCount: 0, timeoutCount: 0, uploadCount: 0, receivedBytes: 0 };
  private readonly node: NodeProcess;
  private readonly options: StressOptions;
  private readonly random: SeededRandom;
  private readonly contents: Content[] = [];

  constructor(node: NodeProcess, options: StressOptions) {
    this.node = node;
    this.options = options;
    this.random = new SeededRandom(options.seed);
  }

  async run(): Promise<void> {
    const { counts, faults } = this;
    for (let i = 0; i < CLIENTS_COUNT; i++) await this.upload();
    const client = async () => {
      while (counts.downloadCount < this.options.downloadCount && faults.length === 0) {
        const isUploadDue = (counts.uploadCount - CLIENTS_COUNT) * DOWNLOADS_PER_UPLOAD < counts.downloadCount;
        await (isUploadDue ? this.upload() : this.download()).catch((error) => faults.push(String(error)));
      }
    };
    const clients = Array.from({ length: CLIENTS_COUNT }, client);
    await Promise.race(clients);
    // After a fault, other clients may wait for bytes that went astray.
    if (faults.length === 0) await Promise.all(clients);
  }

  private below(count: number): number {
    return Math.floor(this.random.next() * count);
  }

  private async upload(): Promise<void> {
    const { url } = this.node;
    const kind = this.counts.uploadCount++ % 16;
    const bytes = distinctBytes((kind === 0 ? 7 * MIB : SHORTEST_BYTES) + this.below(MIB));
    const store = kind % 2 === 0 ? storeBlob : storeObject;
    this.contents.push(await (kind === 0 ? storeInParts(url, bytes, 5 * MIB) : store(url, bytes)));
    if (this.contents.length > RECENT_COUNT) this.contents.shift();
  }

  /** Most requests are for a random range, so hardly any two responses are the same. */
  private request(): { text: string; body: Buffer } {
    const { path, bytes } = this.contents[this.below(this.contents.length)] as Content;
    const head = `GET ${path} HTTP/1.1\r\nhost: localhost\r\n`;
    if (this.below(8) === 0) return { text: `${head}\r\n`, body: bytes };
    const length = SHORTEST_BYTES + this.below(bytes.length - SHORTEST_BYTES);
    const start = this.below(bytes.length - length);
    const text = `${head}range: bytes=${start}-${start + length - 1}\r\n\r\n`;
    return { text, body: bytes.subarray(start, start + length) };
  }

  /** Pipelines requests on a new connection. A client that stalls asks for more than the socket buffers hold. */
  private async download(): Promise<void> {
    const manner = MANNERS[this.below(MANNERS.length)] as Manner;
    const requests = Array.from({ length: manner === "stalls" ? 10 : 1 + this.below(3) }, () => this.request());
    const responses = new Responses(
      requests.map(({ body }) => body),
      manner === "garbage",
    );
    const socket = connect(Number(new URL(this.node.url).port), "127.0.0.1");
    const pause = (ms: number) => socket.pause() && sleep(ms).then(() => socket.resume());
    const acts: Record<Manner, () => unknown> = {
      reads: () => undefined,
      resets: () => socket.resetAndDestroy(),
      closes: () => socket.destroy(),
      halfCloses: () => socket.end(),
      garbage: () => socket.write("no request\r\n\r\n"),
      pauses: () => pause(50),
      stalls: () => pause(3 * STALL_MS),
    };
    let untilActBytes = this.below(2) * this.below(SHORTEST_BYTES);
    socket.write(requests.map(({ text }) => text).join(""));
    socket.on("data", (chunk: Buffer) => {
      this.counts.receivedBytes += chunk.length;
      const fault = responses.take(chunk);
      if (fault) this.faults.push(`wrong bytes for a client that ${manner}: ${fault}`);
      if (fault || responses.isDone) socket.destroy();
      else if (untilActBytes >= 0 && untilActBytes < chunk.length) acts[manner]();
      untilActBytes -= chunk.length;
    });
    socket.setTimeout(30_000, () => this.faults.push(`a client that ${manner} waits forever`) && socket.destroy());
    await new Promise((resolve) => socket.on("error", () => undefined).on("close", resolve));
    this.counts.downloadCount += responses.begunCount;
    this.counts.completeCount += responses.completeCount;
    if (manner === "stalls" && !responses.isDone) this.counts.timeoutCount++;
  }
}

/** Compares each byte of a connection as it arrives, so responses that are cut off count too. */
class Responses {
  begunCount = 0;
  completeCount = 0;
  isDone = false;
  private readonly bodies: readonly Buffer[];
  private readonly mayBeRefused: boolean;
  private head = "";
  private rest: Buffer | undefined;

  constructor(bodies: readonly Buffer[], mayBeRefused: boolean) {
    this.bodies = bodies;
    this.mayBeRefused = mayBeRefused;
  }

  /** Returns what is wrong. */
  take(chunk: Buffer): string | undefined {
    if (chunk.length === 0) return undefined;
    if (!this.rest) return this.takeHead(chunk);
    const part = chunk.subarray(0, this.rest.length);
    if (!part.equals(this.rest.subarray(0, part.length))) return `${this.rest.length} bytes before the end of a body`;
    this.rest = part.length < this.rest.length ? this.rest.subarray(part.length) : undefined;
    if (!this.rest) this.isDone = ++this.completeCount === this.bodies.length;
    return this.take(chunk.subarray(part.length));
  }

  private takeHead(chunk: Buffer): string | undefined {
    const text = this.head + chunk.toString("latin1", 0, 4 * KIB);
    const end = text.indexOf("\r\n\r\n") + 4;
    const usedBytes = end - this.head.length;
    const fault = `a response begins with ${JSON.stringify(text.slice(0, 30))}`;
    this.head = end < 4 ? text : "";
    if (end < 4) return /^[ -~\r\n]*$/.test(text) ? undefined : fault;
    if (this.mayBeRefused && text.startsWith("HTTP/1.1 400 ")) return end === text.length ? undefined : fault;
    this.rest = this.bodies[this.begunCount++];
    const isRight = /^HTTP\/1.1 20[06] /.test(text) && text.includes(`content-length: ${this.rest?.length}\r\n`);
    return isRight ? this.take(chunk.subarray(usedBytes)) : fault;
  }
}
