/**
 * `npm run bench-apis [-- --only s3get4k,s3list --rounds 5 --seconds 2]`: runs the rows of `npm run bench`
 * that compare signed S3 with named files, blobs, and other S3 servers. Those take part if `minio`,
 * `garage`, `weed` or `versitygw` is installed. The rows of sdk.ts follow.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { request } from "undici";
import { times } from "../support/backup/filled-cluster.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";
import { librarySigner } from "../support/s3/library-signer.ts";
import { startS3Servers } from "./s3-servers.ts";
import { type NodeOptions, type Server, startNode } from "./servers.ts";
import { buildsIn, isChosen, type Row, type Turn, takeTurns } from "./turns.ts";
import { cpuSeconds, type Head, type Round, runWrk } from "./wrk.ts";

const MIB = 2 ** 20;
const PART_BYTES = 10 * MIB;
const RANGE_BYTES = 65_536;
/** Four times the cache of a node. */
const UNCACHED_BYTES = 256 * MIB;
const BUSY_UPLOADS_COUNT = 4;
const BUCKET = "bench";
/** Garage accepts only keys of this form. */
const KEY = { name: `GK${randomBytes(12).toString("hex")}`, secret: randomBytes(32).toString("hex") };
const signer = librarySigner(KEY);

/** `count`: of different names. `range`: parts of the files. `busy`: GETs during large uploads. */
interface Work extends Row {
  readonly kind: "get" | "range" | "busy" | "list" | "put" | "large";
  readonly bytes: number;
  readonly count: number;
}

function uncached(name: string, size: string, bytes: number): Work {
  return {
    name,
    what: `GET ${size} out of 256 MiB`,
    kind: "get",
    bytes,
    count: UNCACHED_BYTES / bytes,
    connections: 16,
  };
}

const WORKS: readonly Work[] = [
  { name: "s3get4k", what: "GET 4 KiB", kind: "get", bytes: 4_096, count: 300, connections: 64 },
  { name: "s3get64k", what: "GET 64 KiB", kind: "get", bytes: 65_536, count: 200, connections: 64 },
  { name: "s3get1m", what: "GET 1 MiB", kind: "get", bytes: MIB, count: 20, connections: 16 },
  { name: "s3get100m", what: "GET 100 MiB", kind: "get", bytes: 100 * MIB, count: 1, connections: 1 },
  uncached("s3disk16k", "16 KiB", 16_384),
  uncached("s3disk128k", "128 KiB", 131_072),
  uncached("s3disk1m", "1 MiB", MIB),
  { name: "s3range", what: "64 KiB of a file of 64 MiB", kind: "range", bytes: 64 * MIB, count: 4, connections: 16 },
  { name: "s3busy", what: "GET 4 KiB during 4 uploads", kind: "busy", bytes: 4_096, count: 300, connections: 1 },
  { name: "s3list", what: "list 300 names", kind: "list", bytes: 100, count: 300, connections: 16 },
  { name: "s3put4k", what: "PUT 4 KiB", kind: "put", bytes: 4_096, count: 2_000, connections: 64 },
  { name: "s3put4kalone", what: "PUT 4 KiB", kind: "put", bytes: 4_096, count: 2_000, connections: 1 },
  { name: "s3put64k", what: "PUT 64 KiB", kind: "put", bytes: 65_536, count: 2_000, connections: 32 },
  { name: "s3put1m", what: "PUT 1 MiB", kind: "put", bytes: MIB, count: 500, connections: 8 },
  { name: "s3put100m", what: "PUT 100 MiB in parts", kind: "large", bytes: 100 * MIB, count: 1, connections: 10 },
];

/** One way to reach files. */
interface Api extends Server {
  readonly kind: "s3" | "files" | "blobs";
}

/** Returns the request for a name, or for the bucket. With S3, it is signed as SDKs sign it. */
async function headOf(
  { kind, url }: Api,
  method: string,
  name: string,
  query: Record<string, string> = {},
): Promise<Head> {
  const { host } = new URL(url);
  const search = Object.keys(query).length === 0 ? "" : `?${new URLSearchParams(query)}`;
  if (kind === "files") return { method, path: `/files/${BUCKET}/${name}${search}`, headers: { host } };
  if (kind === "blobs" && method === "PUT") return { method: "POST", path: "/", headers: { host } };
  if (kind === "blobs") return { method, path: `/file/${name}/`, headers: { host } };
  const path = name === "" ? `/${BUCKET}` : `/${BUCKET}/${name}`;
  const headers = { host, "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
  const signed = await signer.sign({ method, protocol: "http:", hostname: "", path, query, headers });
  return { method, path: path + search, headers: signed.headers };
}

async function send({ url, name }: Api, { method, path, headers }: Head, body: Buffer | string | null = null) {
  const response = await request(url + path, { method, headers, body });
  const bytes = Buffer.from(await response.body.arrayBuffer());
  if (response.statusCode >= 300) throw new Error(`${name}: ${method} ${path}: ${response.statusCode} ${bytes}`);
  return { bytes, etag: String(response.headers["etag"]) };
}

/** Stores the files of a row. Returns the requests that read them, whose answers it has checked. */
async function store(api: Api, { name: row, kind, bytes, count }: Work): Promise<Head[]> {
  const heads: Head[] = [];
  await times(count, async (i) => {
    const name = `${row}/${i}`;
    const body = randomBytes(bytes);
    const stored = await send(api, await headOf(api, "PUT", name), body);
    const head = await headOf(api, "GET", api.kind === "blobs" ? JSON.parse(String(stored.bytes)).key : name);
    if (!(await send(api, head)).bytes.equals(body)) throw new Error(`${api.name}: ${name} has wrong bytes`);
    heads.push(head);
  });
  if (kind === "range") return rangesOf(heads, bytes);
  if (kind !== "list") return heads;
  const query = api.kind === "s3" ? { "list-type": "2" } : { limit: String(count) };
  const list = await headOf(api, "GET", "", { ...query, prefix: `${row}/` });
  const listed = String((await send(api, list)).bytes).match(new RegExp(`${row}/\\d+`, "g"));
  if (new Set(listed).size !== count) throw new Error(`${api.name}: the list is not complete`);
  return [list];
}

/** Returns requests for all parts of the files, of which no two in a row are neighbours. */
function rangesOf(heads: readonly Head[], bytes: number): Head[] {
  const count = bytes / RANGE_BYTES;
  return Array.from({ length: count }, (_, i) => ((i * 7_919) % count) * RANGE_BYTES).flatMap((start) =>
    heads.map((head) => ({
      ...head,
      headers: { ...head.headers, range: `bytes=${start}-${start + RANGE_BYTES - 1}` },
    })),
  );
}

async function duringUploads(api: Api, newName: () => string, measure: () => Promise<Round>): Promise<Round> {
  const body = randomBytes(32 * MIB);
  let isDone = false;
  const upload = async () => {
    while (!isDone) await send(api, await headOf(api, "PUT", newName()), body);
  };
  const measured = measure().finally(() => {
    isDone = true;
  });
  await Promise.all([measured, ...Array.from({ length: BUSY_UPLOADS_COUNT }, upload)]);
  return measured;
}

async function putInParts(api: Api, name: string, bytes: Buffer): Promise<Round> {
  const before = cpuSeconds(api.pids);
  const begun = performance.now();
  const created = await send(api, await headOf(api, "POST", name, { uploads: "" }));
  const uploadId = /<UploadId>(.*?)</.exec(String(created.bytes))?.[1] as string;
  const parts = Array.from({ length: bytes.length / PART_BYTES }, async (_, i) => {
    const head = await headOf(api, "PUT", name, { partNumber: String(i + 1), uploadId });
    const { etag } = await send(api, head, bytes.subarray(i * PART_BYTES, (i + 1) * PART_BYTES));
    return `<Part><PartNumber>${i + 1}</PartNumber><ETag>${etag}</ETag></Part>`;
  });
  const list = `<CompleteMultipartUpload>${(await Promise.all(parts)).join("")}</CompleteMultipartUpload>`;
  await send(api, await headOf(api, "POST", name, { uploadId }), list);
  const us = 1_000 * (performance.now() - begun);
  return { perSecond: 1e6 / us, p50Us: us, p99Us: us, p999Us: us, cpuUs: (cpuSeconds(api.pids) - before) * 1e6 };
}

async function laneOf(api: Api, work: Work): Promise<Turn> {
  const { kind, bytes, count, connections } = work;
  const stored = kind === "put" || kind === "large" ? undefined : await store(api, work);
  let uploads = 0;
  const newName = () => `${work.name}/new-${uploads++}`; // not one of the files that are read
  const turn = async (seconds: number) => {
    if (kind === "large") return putInParts(api, newName(), randomBytes(bytes));
    const heads = stored ?? (await Promise.all(Array.from({ length: count }, () => headOf(api, "PUT", newName()))));
    const load = { kind: "heads", heads, bytes: stored ? 0 : bytes } as const;
    const measure = () => runWrk({ ...api, load, connections, seconds, folder });
    const round = await (kind === "busy" ? duringUploads(api, newName, measure) : measure());
    // The next round continues here, or it would read what a cache still has.
    stored?.push(...stored.splice(0, Math.round(round.perSecond * seconds) % stored.length));
    return round;
  };
  return { name: api.name, turn };
}

async function startS3(build: NodeOptions): Promise<Api> {
  const [port] = await freePorts(1);
  const settings = { CASK_S3_API_PORT: String(port), CASK_ACCESS_KEYS: `${KEY.name}:${KEY.secret}:write` };
  const node = await startNode({ ...build, settings });
  return { ...node, kind: "s3", name: `${build.name}, signed S3`, url: `http://127.0.0.1:${port}` };
}

async function startAll(): Promise<void> {
  const builds = buildsIn(folder);
  for (const build of builds) apis.push(await startS3(build));
  for (const kind of ["files", "blobs"] as const) {
    const name = kind === "files" ? "cask, /files/" : "cask, by hash";
    apis.push({ ...(await startNode({ ...(builds[0] as NodeOptions), name })), kind });
  }
  for (const server of await startS3Servers(folder, KEY)) apis.push({ ...server, kind: "s3" });
  for (const api of apis.filter(({ kind }) => kind === "s3")) {
    await until(`${api.name} accepts files`, async () => {
      await send(api, await headOf(api, "PUT", "")).catch(() => undefined); // an earlier try may have made it
      for (let i = 0; i < 32; i++) await send(api, await headOf(api, "PUT", `first/${i}`), "first");
      return true;
    });
  }
}

const folder = mkdtempSync(join(tmpdir(), "cask-bench-"));
const apis: Api[] = [];
try {
  for (const work of WORKS.filter(isChosen)) {
    if (apis.length === 0) await startAll();
    const isAble = ({ kind }: Api) =>
      work.kind === "large" || work.kind === "busy" ? kind === "s3" : work.kind !== "list" || kind !== "blobs";
    await takeTurns(work, await Promise.all(apis.filter(isAble).map((api) => laneOf(api, work))));
  }
} finally {
  await Promise.all(apis.map((api) => api.stop()));
  rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
}
await import("./sdk.ts");
