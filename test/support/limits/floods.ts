/** The requests that many clients send at once. */

import { hash } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { gzipSync } from "node:zlib";
import { pack } from "tar-stream";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { PATH } from "../../../src/dht/peer/protocol.ts";
import { CHANGES_LINE_MAX_BYTES } from "../../../src/model/metadata/protocol/replication-protocol.ts";
import { OUT_OF_REACH, routeOf } from "../aged/coverage.ts";
import { BUCKETS } from "../aged/generator.ts";
import { HTTP_PROBES } from "../aged/http-probes.ts";
import { BACKGROUND_JOBS, LONG_REQUESTS } from "../aged/jobs.ts";
import { form, http, page, peer, s3 } from "../aged/probe.ts";
import { nested, S3_PROBES } from "../aged/s3-probes.ts";
import type { Call } from "../aged/server.ts";
import type { SmallServer } from "./small-server.ts";

/**
 * How the clients behave. `finish`: they send the request and read its response. `stall`: they leave out its last byte.
 * `ignore`: they read no response. `leave`: they reset the connection after the request, and send it again.
 */
export type Manner = "finish" | "stall" | "ignore" | "leave";

export interface Flood {
  readonly name: string;
  readonly manners: readonly Manner[];
  /** Prepares the store, and returns the request of each client. A buffer is sent to the S3 port as it is. */
  requests(server: SmallServer): Promise<(client: number) => Call | Buffer>;
  /** The clients send no credentials. */
  readonly isAnonymous?: boolean;
  /** The body is sent in chunks of one byte. */
  readonly hasTinyChunks?: boolean;
  /** A multiple of the usual number of clients. */
  readonly clientsFactor?: number;
  /** The clients compete with small uploads, so only a tiny one is sure to be served. */
  readonly takesSmallUploads?: boolean;
  /** Some of the requests must succeed if they are finished. */
  readonly succeeds?: boolean;
}

const BOTH: readonly Manner[] = ["finish", "stall"];
const BUCKET = `/${BUCKETS.large}`;
const LONG_PREFIX = "folder/".repeat(143);

/** The limits of bodies, from the largest. An upload has none, and is streamed from the first one on. */
const BODY_SIZES = [2 * MIB, MIB, 512 * KIB, 256 * KIB, 64 * KIB, 20 * KIB, 2 * KIB];

/**
 * One flood for each route, S3 operation and admin command whose method can have a body. They are made from the probes,
 * of which a test demands one for each row of those tables.
 */
export function floodsOfTables(): Flood[] {
  const probes = [...S3_PROBES, ...HTTP_PROBES, ...LONG_REQUESTS, ...Object.values(BACKGROUND_JOBS).flat()];
  const others = OUT_OF_REACH.map((path) => (path.startsWith(PATH.local) ? peer : http)(`POST ${path}`, { body: {} }));
  const calls = [...probes, ...others].filter(({ line }) => !/^(GET|HEAD|OPTIONS) /.test(line));
  return [...Map.groupBy(calls, routeOf)].map(([route, ofRoute]) => {
    const call = ofRoute.find(({ body }) => body !== undefined) ?? (ofRoute[0] as Call);
    const requests = async (server: SmallServer) => {
      const largest = await largestOf(server, await withValues(server, call));
      return () => largest;
    };
    return { name: String(route), manners: BOTH, requests };
  });
}

/** Replaces the placeholders of a probe. */
async function withValues(server: SmallServer, call: Call): Promise<Call> {
  const [, path = ""] = call.line.split(/[ ?]/);
  const upload = call.line.includes("{upload}") ? await beginUpload(server, path.replace(/^\/files/, "")) : "";
  const values: Record<string, string> = { upload, round: "", banned: `sha1:${"e".repeat(40)}` };
  return { ...call, line: call.line.replaceAll(/\{(\w+)\}/g, (_all, name: string) => values[name] ?? "0") };
}

/** Pads the body with white space, which leaves XML, JSON and the last field of a form valid. */
async function largestOf(server: SmallServer, call: Call): Promise<Call> {
  const { body, headers } = server.prepare({ ...call, api: "http" });
  const type = "content-type" in headers ? { "content-type": String(headers["content-type"]) } : {};
  for (const sizeBytes of BODY_SIZES) {
    const padded = Buffer.alloc(sizeBytes, " ");
    const own = Buffer.from(body);
    // The end of a document is often parsed with less care than its content.
    const at = /^[{[]/.test(own.toString()) ? 1 : own.length;
    own.copy(padded, 0, 0, at);
    own.copy(padded, sizeBytes - (own.length - at), at);
    const candidate = { ...call, body: padded, headers: { ...type, ...call.headers } };
    const answer = await server.send(candidate).catch(() => null);
    const isTooLarge = answer === null || answer.status === 413 || /EntityTooLarge|at most \d+ char/.test(answer.body);
    if (!isTooLarge) return candidate;
  }
  return call;
}

async function beginUpload(server: SmallServer, path: string): Promise<string> {
  return /<UploadId>([^<]+)/.exec(await server.demand(s3(`POST ${path}?uploads`)))?.[1] as string;
}

function repeated(count: number, item: (i: number) => string): string {
  return Array.from({ length: count }, (_, i) => item(i)).join("");
}

async function inParallel(count: number, work: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: 16 }, worker));
}

function same(name: string, call: Call | Buffer, more: Partial<Flood> = {}): Flood {
  return { name, manners: BOTH, requests: async () => () => call, ...more };
}

const LONG_DELETION = s3(`POST ${BUCKET}?delete`, {
  body: nested(
    "Delete",
    repeated(1_000, (i) => nested("Object/Key", `${LONG_PREFIX}${i}`)),
  ),
});

const LONG_RULE_END = nested("Status", "Enabled") + nested("Expiration/Days", "30");

export const LONG_RULES = nested(
  "LifecycleConfiguration",
  repeated(1_000, (i) => nested("Rule", nested("Filter/Prefix", `${LONG_PREFIX}${i}`) + LONG_RULE_END)),
);

const LONG_EVENT_RULES = nested(
  "NotificationConfiguration",
  repeated(100, (i) => {
    const filter = (name: string, value: string) => nested("FilterRule", nested("Name", name) + nested("Value", value));
    const filters = nested("Filter/S3Key", filter("prefix", `${i}/${LONG_PREFIX}`) + filter("suffix", LONG_PREFIX));
    const queue = nested("Queue", "arn:minio:sqs::failing:webhook");
    return nested("QueueConfiguration", queue + nested("Event", "s3:ObjectCreated:*") + filters);
  }),
);

function formOf(fieldCount: number, fileBytes: number, fieldChars = 10_000): Pick<Call, "body" | "headers"> {
  const part = (name: string, value: string) => `--b\r\ncontent-disposition: form-data; ${name}\r\n\r\n${value}\r\n`;
  const fields = repeated(fieldCount, (i) => part(`name="x-ignore-${i}"`, `€${"v".repeat(fieldChars)}`));
  const file = fileBytes === 0 ? "" : `${part('name="file"; filename="f"', "f".repeat(fileBytes))}--b--\r\n`;
  return { body: fields + file, headers: { "content-type": "multipart/form-data; boundary=b" } };
}

async function archiveOf(fileCount: number): Promise<Call> {
  const archive = pack();
  const bytes = buffer(archive);
  for (let i = 0; i < fileCount; i++) archive.entry({ name: `extracted/${i}` }, "");
  archive.finalize();
  const headers = { "x-amz-meta-snowball-auto-extract": "true" };
  return s3(`PUT ${BUCKET}/archive.tgz`, { body: gzipSync(await bytes), headers });
}

/** Fills a bucket with a page of objects that have long keys and much metadata. */
async function fillPage(server: SmallServer): Promise<void> {
  if ((await server.send(s3("HEAD /listed"))).status === 200) return;
  await server.demand(s3("PUT /listed"));
  const headers = { "x-amz-meta-note": "n".repeat(1_900) };
  await inParallel(2_000, (i) => server.demand(s3(`PUT /listed/${LONG_PREFIX}${i}`, { headers })));
}

function listing(call: Call): Flood {
  const requests = async (server: SmallServer) => {
    await fillPage(server);
    return () => call;
  };
  return {
    name: `a page of ${call.api} ${call.line.replace(LONG_PREFIX, "…")}`,
    manners: ["finish", "ignore", "leave"],
    requests,
    succeeds: true,
  };
}

const SUCCEEDS = { succeeds: true };
const STRANGERS = { isAnonymous: true, clientsFactor: 3 };
const LONG_HEAD = `GET /minio/health/live HTTP/1.1\r\nhost: x\r\nx-filler: ${"f".repeat(15_000)}\r\n\r\n`;
const DENSE_JSON = `{"items":[${"{},".repeat(87_000)}{}]}`;

/** Requests whose content costs far more than white space, and those with large responses. */
export const COSTLY_FLOODS: readonly Flood[] = [
  same("DeleteObjects with long keys", LONG_DELETION, { ...SUCCEEDS, manners: [...BOTH, "ignore", "leave"] }),
  same("forms of strangers", s3(`POST ${BUCKET}`, formOf(95, 0)), STRANGERS),
  same("short forms of strangers", s3(`POST ${BUCKET}`, formOf(1, 0, 7_000)), {
    ...STRANGERS,
    clientsFactor: 10,
    manners: ["stall"],
  }),
  same("DeleteObjects in tiny chunks", LONG_DELETION, { ...SUCCEEDS, hasTinyChunks: true, clientsFactor: 0.01 }),
  same("forms in tiny chunks", s3(`POST ${BUCKET}`, formOf(9, 0)), {
    isAnonymous: true,
    hasTinyChunks: true,
    clientsFactor: 0.1,
  }),
  same("logins of strangers", form("POST /login/", { name: "n".repeat(260_000) }), STRANGERS),
  same("operations of strangers", http("POST /drain/", { body: DENSE_JSON }), STRANGERS),
  same("STS requests of strangers", s3("POST /", form("", { Action: "a".repeat(65_000) })), STRANGERS),
  same("headers of strangers", Buffer.from(LONG_HEAD), { clientsFactor: 45, manners: ["stall"] }),
  same(
    "short bodies of strangers",
    http("POST /login/", { body: "name=x", headers: { "x-filler": "f".repeat(15_000) } }),
    { isAnonymous: true, clientsFactor: 45, manners: ["stall"] },
  ),
  same("pipelined requests", Buffer.from(`GET /${"k".repeat(15_000)} HTTP/1.1\r\nhost: x\r\n\r\n`.repeat(999)), {
    manners: ["ignore"],
  }),
  same("empty elements", s3(`PUT ${BUCKET}?cors`, { body: nested("CORSConfiguration", "<a/>".repeat(500_000)) })),
  same("one long element", s3(`PUT ${BUCKET}?tagging`, { body: nested("Tagging/TagSet", "x".repeat(2_000_000)) })),
  same("dense JSON", http("POST /cache/v8/artifacts", { body: DENSE_JSON })),
  same("a selection for an archive", form(`POST /files${BUCKET}/?archive`, { selection: "x".repeat(2_000_000) })),
  same("version vectors", peer(`POST ${PATH.changes}`, { body: "{}".padEnd(CHANGES_LINE_MAX_BYTES) })),
  same("small uploads", s3(`PUT ${BUCKET}/small`, { body: Buffer.alloc(64 * KIB) }), {
    ...SUCCEEDS,
    clientsFactor: 10,
    takesSmallUploads: true,
  }),
  same("medium uploads", s3(`PUT ${BUCKET}/medium`, { body: Buffer.alloc(MIB) }), SUCCEEDS),
  same("medium forms", http("POST /", formOf(0, 1_000_000)), SUCCEEDS),
  {
    name: "long lifecycle rules for many buckets",
    manners: ["finish"],
    succeeds: true,
    async requests(server) {
      await inParallel(200, (i) => server.demand(s3(`PUT /ruled${i}`)));
      return (client) => s3(`PUT /ruled${client % 200}?lifecycle`, { body: LONG_RULES });
    },
  },
  {
    name: "responses with long lifecycle rules",
    manners: ["finish", "ignore"],
    succeeds: true,
    async requests(server) {
      await server.demand(s3(`PUT ${BUCKET}?lifecycle`, { body: LONG_RULES }));
      return () => s3(`GET ${BUCKET}?lifecycle`);
    },
  },
  {
    name: "long notification rules for many buckets, whose webhook fails",
    manners: ["finish"],
    succeeds: true,
    async requests(server) {
      for (let i = 0; i < 400; i++) {
        await server.demand(s3(`PUT /notifying${i}`));
        await server.demand(s3(`PUT /notifying${i}?notification`, { body: LONG_EVENT_RULES }));
      }
      return (client) => s3(`PUT /notifying${client % 400}/0/${LONG_PREFIX}`);
    },
  },
  { ...listing(http(`GET /files/listed/?events&cursor=${new Date().toISOString()}`)), clientsFactor: 5 },
  listing(s3("GET /listed?encoding-type=url&list-type=2")),
  listing(s3("GET /listed?versions")),
  listing(http("GET /files/listed/")),
  listing(http("GET /usage/?place=listed")),
  listing(page(`GET /files/listed/?prefix=${LONG_PREFIX}`)),
  {
    name: "snowball archives with 120,000 files",
    manners: ["finish"],
    succeeds: true,
    async requests() {
      const call = await archiveOf(120_000);
      return () => call;
    },
  },
  {
    name: "completions of 10,000 parts",
    manners: BOTH,
    async requests(server) {
      // The parts are too small, which the server finds out last. So the upload stays open for all clients.
      const full = await beginUpload(server, `${BUCKET}/film`);
      await inParallel(10_000, (i) => server.demand(s3(`PUT ${BUCKET}/film?partNumber=${i + 1}&uploadId=${full}`)));
      const ids = [full];
      while (ids.length < 200) ids.push(await beginUpload(server, `${BUCKET}/film`));
      const part = (i: number) => nested("Part", nested("PartNumber", `${i + 1}`) + nested("ETag", hash("md5", "")));
      const body = nested("CompleteMultipartUpload", repeated(10_000, part));
      return (client) => s3(`POST ${BUCKET}/film?uploadId=${ids[client % ids.length]}`, { body });
    },
  },
];
