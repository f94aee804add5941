/**
 * `npm run campaign bench-round-trips -- [--against CHECKOUT]`: measures single requests on three machines that are near
 * or far, in round trips. It includes `minio` and `garage` if they are installed, and needs root and Python.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { S3 } from "@aws-sdk/client-s3";
import { Namespaces, whyNoNamespaces } from "../support/processes/namespaces.ts";
import { until } from "../support/processes/processes.ts";
import { DistantLinks } from "./distant-links.ts";
import { KEY, S3_PORT, ThreeMachines } from "./three-machines.ts";

const FAR_MS = 100;
const REPEAT_COUNT = 7;
const ADAPT_MS = 3_000;
const Bucket = "bench";

const LAYOUTS = { "all near": [0, 0, 0], "one far": [0, 0, FAR_MS], "all far": [FAR_MS, FAR_MS, FAR_MS] };

const REQUESTS: Record<string, (s3: S3, Key: string) => Promise<unknown>> = {
  "PUT 4 KiB": (s3, Key) => s3.putObject({ Bucket, Key, Body: randomBytes(4_096) }),
  GET: async (s3, Key) => (await s3.getObject({ Bucket, Key })).Body?.transformToByteArray(),
  list: (s3) => s3.listObjectsV2({ Bucket }),
  DELETE: (s3, Key) => s3.deleteObject({ Bucket, Key }),
  "PUT if absent": (s3, Key) => s3.putObject({ Bucket, Key: `${Key}-if`, Body: Key, IfNoneMatch: "*" }),
  "PUT 2 MiB": (s3, Key) => s3.putObject({ Bucket, Key: `${Key}-large`, Body: randomBytes(2 ** 21) }),
};

const { values } = parseArgs({ options: { against: { type: "string" } } });
const reason = whyNoNamespaces();
if (reason) throw new Error(reason);

const caskIn = (checkout: string) => [process.execPath, resolve(checkout, "dist/cli/cask.js")];
const programs: Record<string, string[]> = {
  cask: caskIn("."),
  ...(values.against && { other: caskIn(values.against) }),
};
for (const name of ["minio", "garage"]) if (spawnSync(name, ["--version"]).status === 0) programs[name] = [name];

const folder = mkdtempSync(join(tmpdir(), "cask-round-trips-"));
const hosts = Namespaces.make(3, 79);
const links = new DistantLinks(hosts);
const rows: Record<string, Record<string, number>> = {};
try {
  for (const [name, program] of Object.entries(programs)) {
    for (const [layout, roundTripsMs] of Object.entries(LAYOUTS)) {
      rows[`${name}, ${layout}`] = await measure(name, program, roundTripsMs);
    }
  }
  console.log(`round trips of ${FAR_MS} ms, the median of ${REPEAT_COUNT} requests to the first machine`);
  console.table(rows);
} finally {
  hosts.remove();
  rmSync(folder, { recursive: true, force: true });
}

/**
 * Each layout gets a new cluster. A connection that was made over a near link has left TCP's slow start, and would need
 * many uploads to adapt to a far one. The result would then favor a server that often loses its connections.
 */
async function measure(name: string, program: readonly string[], roundTripsMs: number[]) {
  links.roundTripsMs = roundTripsMs;
  const cluster = new ThreeMachines(hosts, join(folder, [name, ...roundTripsMs].join("-")), program);
  const endpoint = `http://${hosts.address(0)}:${S3_PORT}`;
  const s3 = new S3({ endpoint, region: "us-east-1", credentials: KEY, forcePathStyle: true, maxAttempts: 1 });
  try {
    await cluster.start();
    await until(`${name} accepts objects`, async () => {
      await s3.createBucket({ Bucket }).catch(() => undefined); // an earlier attempt may have created it
      return Boolean(await s3.putObject({ Bucket, Key: "first", Body: "first" }));
    });
    await sleep(ADAPT_MS);
    const row: Record<string, number> = {};
    for (const [title, request] of Object.entries(REQUESTS)) {
      row[title] = await medianRoundTrips((i) => request(s3, String(i)));
    }
    return row;
  } finally {
    s3.destroy();
    links.roundTripsMs = [];
    cluster.stop();
    await sleep(ADAPT_MS); // until the ports are free, and the last packets have arrived
  }
}

async function medianRoundTrips(request: (i: number) => Promise<unknown>): Promise<number> {
  const timesMs: number[] = [];
  for (let i = 0; i < REPEAT_COUNT; i++) {
    const begunMs = performance.now();
    await request(i);
    timesMs.push(performance.now() - begunMs);
  }
  const medianMs = timesMs.sort((a, b) => a - b)[Math.floor(REPEAT_COUNT / 2)] as number;
  return Number((medianMs / FAR_MS).toFixed(1));
}
