import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { GRACE_MS } from "../../../src/core/memory/allowance.ts";
import { BUCKETS } from "../aged/generator.ts";
import { s3 } from "../aged/probe.ts";
import type { Call } from "../aged/server.ts";
import { PORTS } from "../machines/machine.ts";
import type { Flood, Manner } from "./floods.ts";
import { ALLOCATED_MAX_BYTES, type SmallServer } from "./small-server.ts";

/** Clients that never finish stay for so long, which is enough to see the first of them canceled. */
const STAY_MS = GRACE_MS + 1_000;
const AT_ONCE_MAX_COUNT = 600;
const GROUP_COUNT = 100;
const GROUP_PAUSE_MS = 25;
const FINISH_TIMEOUT_MS = 600_000;

/** It is too large to be free of charge. */
const SMALL_OBJECT = "s".repeat(16 * KIB);

export interface FloodResult {
  readonly violations: string[];
  /** One line for a report. */
  readonly summary: string;
}

interface Raw {
  readonly port: number;
  readonly pieces: readonly Buffer[];
}

/** The server must stay up within its memory, and serve small signed requests all the time. */
export async function runFlood(server: SmallServer, flood: Flood, clientCount: number): Promise<FloodResult[]> {
  for (const bucket of [...Object.values(BUCKETS), "bystander"]) await server.send(s3(`PUT /${bucket}`));
  const requestOf = await flood.requests(server);
  const raws = new Map<Call | Buffer, Raw>();
  const requests = Array.from({ length: clientCount * (flood.clientsFactor ?? 1) }, (_, client) => {
    const request = requestOf(client);
    const raw = raws.get(request) ?? rawOf(server, request, flood);
    raws.set(request, raw);
    return raw;
  });
  const results: FloodResult[] = [];
  for (const manner of flood.manners) {
    if (!server.machine.isRunning) await server.start();
    results.push(await runOnce(server, flood, requests, manner));
  }
  return results;
}

async function runOnce(server: SmallServer, flood: Flood, requests: Raw[], manner: Manner): Promise<FloodResult> {
  const title = `${flood.name} (${manner})`;
  const statuses: Record<string, number> = {};
  const sockets = new Set<Socket>();
  let isOver = false;
  let peakBytes = 0;
  const sampling = setInterval(() => {
    peakBytes = Math.max(peakBytes, server.allocatedBytes());
  }, 20);

  // Thousands at once would keep this process from sending the small requests, even on a connection that it has opened.
  const groupStarts: Promise<unknown>[] = [Promise.resolve()];
  const client = async (raw: Raw, index: number) => {
    const group = Math.max(0, Math.ceil((index + 1 - AT_ONCE_MAX_COUNT) / GROUP_COUNT));
    groupStarts[group] ??= (groupStarts[group - 1] as Promise<unknown>).then(() => sleep(GROUP_PAUSE_MS));
    await groupStarts[group];
    if (isOver) return;
    do {
      const status = await sendRaw(server, raw, manner, sockets);
      if (!isOver) statuses[status] = (statuses[status] ?? 0) + 1;
    } while (manner === "leave" && !isOver);
  };
  const clients = Promise.all(requests.map(client));
  const lasting =
    manner === "finish" ? Promise.race([clients, sleep(FINISH_TIMEOUT_MS, null, { ref: false })]) : sleep(STAY_MS);
  void lasting.then(() => {
    isOver = true;
  });
  const violations = new Set<string>();
  let slowestMs = 0;
  do {
    const begunMs = performance.now();
    const problem = await smallRequestProblem(server, flood.takesSmallUploads ? "tiny" : SMALL_OBJECT);
    if (problem) violations.add(problem);
    slowestMs = Math.max(slowestMs, performance.now() - begunMs);
    await sleep(50);
  } while (!isOver);
  for (const socket of sockets) socket.resetAndDestroy();
  await clients;
  clearInterval(sampling);

  const peak = `${Math.round(peakBytes / MIB)} MiB`;
  if (!server.machine.isRunning)
    violations.add(`the server ended: ${/FATAL.*/.exec(server.machine.log().slice(-9_000)) ?? "killed"}`);
  if (peakBytes > ALLOCATED_MAX_BYTES) violations.add(`the server allocated ${peak}`);
  if (statuses["500"]) violations.add("some clients got 500");
  if (flood.succeeds && manner === "finish" && !statuses["200"]) violations.add("no request succeeded");
  const sizeKib = Math.round((requests[0]?.pieces.at(-1)?.length ?? 0) / KIB);
  return {
    violations: [...violations].map((violation) => `${title}: ${violation}`),
    summary: `${title}: ${requests.length} x ${sizeKib} KiB, ${peak}, a small PUT and GET in at most ${Math.round(slowestMs)} ms, ${JSON.stringify(statuses)}`,
  };
}

async function smallRequestProblem({ machine }: SmallServer, body: string): Promise<string | undefined> {
  const put = await machine.s3({ method: "PUT", path: "/bystander/object", body });
  if (put.status !== 200) return `a small PUT got ${put.status}: ${put.body.slice(0, 200)}`;
  const get = await machine.s3({ method: "GET", path: "/bystander/object" });
  return get.body === body ? undefined : `a small GET got ${get.status}: ${get.body.slice(0, 200)}`;
}

function rawOf(server: SmallServer, request: Call | Buffer, { isAnonymous, hasTinyChunks }: Flood): Raw {
  if (Buffer.isBuffer(request)) return { port: PORTS.s3, pieces: [request] };
  const { url, method, path, headers, body } = server.prepare(request);
  const framing = hasTinyChunks ? { "transfer-encoding": "chunked" } : { "content-length": Buffer.byteLength(body) };
  const all = { ...headers, host: new URL(url).host, ...framing };
  const sent = Object.entries(all).filter(([name]) => !(isAnonymous && name === "authorization"));
  const head = `${method} ${path} HTTP/1.1\r\n${sent.map(([name, value]) => `${name}: ${value}\r\n`).join("")}\r\n`;
  const pieces = [Buffer.from(head), hasTinyChunks ? inTinyChunks(Buffer.from(body)) : Buffer.from(body)].filter(
    ({ length }) => length > 0,
  );
  return { port: Number(new URL(url).port), pieces };
}

function inTinyChunks(body: Buffer): Buffer {
  return Buffer.from(`${body.toString("latin1").replaceAll(/./gs, "1\r\n$&\r\n")}0\r\n\r\n`, "latin1");
}

/** Resolves with the status, or with "none" if the connection ends without one. */
function sendRaw(server: SmallServer, { port, pieces }: Raw, manner: Manner, open: Set<Socket>): Promise<string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  const socket = connect(port, server.machine.host);
  open.add(socket);
  socket.on("error", () => undefined);
  socket.on("close", () => {
    open.delete(socket);
    resolve("none");
  });
  for (const piece of pieces.slice(0, -1)) socket.write(piece);
  socket.write((pieces.at(-1) as Buffer).subarray(0, manner === "stall" ? -1 : undefined), () => {
    if (manner === "leave") setTimeout(() => socket.destroyed || socket.resetAndDestroy(), 200);
  });
  if (manner === "ignore" || manner === "leave") return promise;
  socket.once("data", (chunk: Buffer) => {
    resolve(chunk.toString("latin1", 9, 12));
    socket.resume();
  });
  return promise;
}
