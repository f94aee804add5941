/**
 * `npm run bench -- --only setups4k,setups300k`: the uploads of replicated.ts in other setups, each beside three plain
 * nodes. The S3 backend takes part if `minio` is installed. The client library runs in this process, whose CPU time is
 * included.
 */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreateBucketCommand, S3Client } from "@aws-sdk/client-s3";
import { Cask } from "../../src/client/cask-on-node.ts";
import { KIB } from "../../src/core/limits.ts";
import { until } from "../support/processes/processes.ts";
import { selfSignedFiles } from "../support/self-signed.ts";
import { startS3Servers } from "./s3-servers.ts";
import { asOne, type NodeOptions, type Server, startNodes } from "./servers.ts";
import { buildsIn, isChosen, type Turn, takeTurns } from "./turns.ts";
import { cpuSeconds, type Round, runWrk } from "./wrk.ts";

const KEY = { name: "bench", secret: "a-secret-of-the-bench" };
const BUCKET = "blobs";

const WORKS = [
  { name: "setups4k", what: "POST 4 KiB, three replicas", bytes: 4 * KIB, connections: 64 },
  { name: "setups300k", what: "POST 300 KiB, three replicas", bytes: 300 * KIB, connections: 8 },
];

type Work = (typeof WORKS)[number];

interface Setup {
  readonly name: string;
  readonly count?: number;
  readonly settings?: NodeOptions["settings"];
}

function localSetups(): Setup[] {
  const { cert, key } = selfSignedFiles("one");
  return [
    { name: "three nodes" },
    { name: "five nodes", count: 5 },
    { name: "TLS", settings: { CASK_SSL_CERT: cert, CASK_SSL_KEY: key, CASK_SSL_CA: cert } },
    { name: "access keys", settings: { CASK_ACCESS_KEYS: `${KEY.name}:${KEY.secret}:admin` } },
  ];
}

async function setupOn({ url }: Server): Promise<Setup> {
  const credentials = { accessKeyId: KEY.name, secretAccessKey: KEY.secret };
  const client = new S3Client({ endpoint: url, region: "us-east-1", forcePathStyle: true, credentials });
  await until("the bucket exists", async () => Boolean(await client.send(new CreateBucketCommand({ Bucket: BUCKET }))));
  client.destroy();
  const settings = {
    CASK_BACKEND: "s3",
    CASK_S3_ENDPOINT: url,
    CASK_S3_BUCKET: BUCKET,
    CASK_S3_REGION: "us-east-1",
    CASK_S3_ACCESS_KEY: KEY.name,
    CASK_S3_SECRET_KEY: KEY.secret,
  };
  return { name: "the S3 backend, on MinIO", settings };
}

async function storeWithLibrary(cluster: Server, { bytes, connections }: Work, seconds: number): Promise<Round> {
  const cask = new Cask(cluster.url);
  const pids = [process.pid, ...cluster.pids];
  const cpuBefore = cpuSeconds(pids);
  const begunMs = performance.now();
  const timesMs: number[] = [];
  const keepStoring = async () => {
    const content = randomBytes(bytes);
    while (performance.now() < begunMs + 1_000 * seconds) {
      const sentMs = performance.now();
      content.writeDoubleLE(sentMs);
      await cask.store(content);
      timesMs.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: connections }, keepStoring));
  timesMs.sort((a, b) => a - b);
  const percentileUs = (share: number) => 1_000 * (timesMs[Math.floor(share * timesMs.length)] as number);
  return {
    perSecond: (1_000 * timesMs.length) / (performance.now() - begunMs),
    p50Us: percentileUs(0.5),
    p99Us: percentileUs(0.99),
    p999Us: percentileUs(0.999),
    cpuUs: ((cpuSeconds(pids) - cpuBefore) * 1e6) / timesMs.length,
  };
}

async function measure(works: readonly Work[]): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "cask-bench-"));
  const [build] = buildsIn(folder) as [NodeOptions];
  const stores = await startS3Servers(folder, KEY, ["minio"]);
  const clusters: Server[] = [];
  try {
    for (const { name, count = 3, settings } of [...localSetups(), ...(await Promise.all(stores.map(setupOn)))]) {
      clusters.push(
        asOne(name, await startNodes({ ...build, settings: { CASK_REPLICATION: "3", ...settings } }, count)),
      );
    }
    for (const work of works) {
      const load = { kind: "form", bytes: work.bytes } as const;
      const headers = { authorization: `Bearer ${KEY.secret}` };
      const lanes: Turn[] = clusters.map((cluster) => ({
        name: cluster.name,
        turn: (seconds) => runWrk({ ...cluster, load, headers, connections: work.connections, seconds, folder }),
      }));
      const turn = (seconds: number) => storeWithLibrary(clusters[0] as Server, work, seconds);
      await takeTurns(work, [...lanes, { name: "the client library", turn }]);
    }
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
    await Promise.all(stores.map((store) => store.stop()));
    rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
  }
}

if (WORKS.some(isChosen)) await measure(WORKS.filter(isChosen));
