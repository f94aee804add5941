/**
 * `npm run campaign bench-names [-- --only one-get-64,three-put-1 --against OTHER/dist/main.js]`: measures what names cost
 * through the S3 API, on one node and on three with a quorum of 2. The client uses the last node, which forwards
 * conditions to the first.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { request } from "undici";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";
import { librarySigner } from "../support/s3/library-signer.ts";
import { type NodeOptions, type Server, startNodes } from "./servers.ts";
import { buildsIn, isChosen, type Turn, takeTurns } from "./turns.ts";
import { type Head, runWrk } from "./wrk.ts";

const KEY = { name: "bench", secret: "a-secret-of-the-bench" };
const signer = librarySigner(KEY);
const FILES_COUNT = 300;
const FILE_BYTES = 4_096;

/** More than any turn uses. */
const NEW_NAMES_PER_SECOND = 8_000;

const KINDS = { get: "GET 4 KiB", list: "list 300 names", put: "PUT 4 KiB", create: "PUT 4 KiB with If-None-Match" };
type Kind = keyof typeof KINDS;

interface Cluster {
  readonly name: string;
  readonly url: string;
  readonly nodes: readonly Server[];
}

async function headOf(url: string, method: string, path: string, { query = {}, more = {} } = {}): Promise<Head> {
  const headers = { host: new URL(url).host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", ...more };
  const signed = await signer.sign({ method, protocol: "http:", hostname: "", path, query, headers });
  return { method, path: `${path}?${new URLSearchParams(query)}`.replace(/\?$/, ""), headers: signed.headers };
}

async function put(url: string, path: string, body: Buffer | null): Promise<boolean> {
  const { headers } = await headOf(url, "PUT", path);
  const response = await request(url + path, { method: "PUT", headers, body });
  await response.body.dump();
  return response.statusCode === 200;
}

async function start(build: NodeOptions, count: number): Promise<Cluster> {
  const ports = await freePorts(count);
  const settings = { CASK_ACCESS_KEYS: `${KEY.name}:${KEY.secret}:admin`, CASK_WRITE_QUORUM: `${Math.min(count, 2)}` };
  const nodes = await startNodes({ ...build, settings }, count, (i) => ({ CASK_S3_API_PORT: String(ports[i]) }));
  const url = `http://127.0.0.1:${ports.at(-1)}`;
  await until("the bucket exists", () => put(url, "/bench", null));
  for (let i = 0; i < FILES_COUNT; i++) {
    await until("the file is stored", () => put(url, `/bench/files/${i}`, Buffer.alloc(FILE_BYTES, i)));
  }
  return { name: build.name, url, nodes };
}

let namesCount = 0;

function headsOf({ url }: Cluster, kind: Kind, seconds: number): Promise<Head[]> {
  const many = (length: number, make: (i: number) => Promise<Head>) =>
    Promise.all(Array.from({ length }, (_, i) => make(i)));
  if (kind === "get") return many(FILES_COUNT, (i) => headOf(url, "GET", `/bench/files/${i}`));
  if (kind === "list")
    return many(1, () => headOf(url, "GET", "/bench", { query: { "list-type": "2", prefix: "files/" } }));
  const more = kind === "create" ? { "if-none-match": "*" } : {};
  return many(seconds * NEW_NAMES_PER_SECOND, () => headOf(url, "PUT", `/bench/new/${++namesCount}`, { more }));
}

function laneOf(cluster: Cluster, kind: Kind, connections: number): Turn {
  const { name, url, nodes } = cluster;
  const turn = async (seconds: number) => {
    const heads = await headsOf(cluster, kind, seconds);
    const load = { kind: "heads", heads, bytes: kind === "put" || kind === "create" ? FILE_BYTES : 0 } as const;
    return runWrk({ url, load, connections, seconds, pids: nodes.flatMap(({ pids }) => pids), folder });
  };
  return { name, turn };
}

const folder = mkdtempSync(join(tmpdir(), "cask-bench-"));
for (const [size, count] of Object.entries({ one: 1, three: 3 })) {
  const rows = Object.entries(KINDS).flatMap(([kind, what]) =>
    [1, 64].map((connections) => ({ kind: kind as Kind, name: `${size}-${kind}-${connections}`, what, connections })),
  );
  const clusters: Cluster[] = [];
  try {
    for (const row of rows.filter(isChosen)) {
      if (clusters.length === 0) for (const build of buildsIn(folder)) clusters.push(await start(build, count));
      await takeTurns(
        row,
        clusters.map((cluster) => laneOf(cluster, row.kind, row.connections)),
      );
    }
  } finally {
    await Promise.all(clusters.flatMap(({ nodes }) => nodes.map((node) => node.stop())));
  }
}
rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
