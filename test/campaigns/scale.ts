import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Agent, request } from "undici";
import { forEachOf } from "../../src/core/async/concurrently.ts";
import { IDLE_PASSES_COUNT } from "../../src/dht/repair/idle-passes.ts";
import { compareAt, growTo } from "../support/scale/growth.ts";
import { MeteredCluster, type Usage } from "../support/scale/metered-cluster.ts";

/**
 * `npm run campaign scale [-- --nodes 10,30,100] [--idle SECONDS] [--gossip PROFILE] [--main FILE]`: grows a cluster of
 * real nodes, and measures what it costs at each size. It fails if a cost of a request more than doubles.
 */

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "10,30,100" },
    idle: { type: "string", default: "90" },
    gossip: { type: "string", default: "wan" },
    main: { type: "string", default: "dist/main.js" },
  },
});

const BLOB_BYTES = 4_096;

/** No more than one for each node that gets requests, because it would batch theirs. */
const CLIENTS_COUNT = 2;

/** The requests grow with the nodes, so that each node has run its code equally often at every size. */
const REQUESTS_PER_NODE = 40;

/** One node in so many gets requests for blobs. */
const NODES_PER_ENTRY = 10;

/** Longer than a node keeps the figures of a scrape. */
const SCRAPE_EVERY_MS = 15_000;

/** A node makes rounds of the metadata protocol for ten seconds after it was used. */
const REST_MS = 15_000;

/** With the default settings, an idle node compares its blobs this often. */
const IDLE_COMPARISON_SECONDS = 60 * IDLE_PASSES_COUNT;

const dispatcher = new Agent();
const folder = mkdtempSync(path.join(tmpdir(), "cask-scale-"));
const cluster = new MeteredCluster({
  main: path.resolve(values.main),
  folder,
  settings: {
    CASK_WRITE_QUORUM: "2",
    CASK_GOSSIP_PROFILE: values.gossip,
    CASK_KEEP_FREE: "1MiB",
    CASK_LOG_LEVEL: "error",
  },
});

async function send(url: string, expected: number, options: { method?: string; body?: Buffer } = {}): Promise<string> {
  const { statusCode, body } = await request(url, { ...options, dispatcher });
  const text = await body.text();
  if (statusCode !== expected) throw new Error(`${url} answered ${statusCode}: ${text}`);
  return text;
}

interface Costs {
  readonly requests: number;
  readonly kB: number;
  readonly cpuMs: number;
}

/** Divides a usage, after taking off what an idle cluster would have used in that time. */
function costsOf(what: string, usage: Usage, count: number, idle?: Usage): Costs {
  const idleShare = idle ? usage.seconds / idle.seconds : 0;
  const each = (read: (from: Usage) => number) => (read(usage) - (idle ? idleShare * read(idle) : 0)) / count;
  const routes = [...usage.requests].map(([route, times]) => `${(times / count).toFixed(2)} ${route}`);
  console.log(`  ${what}, ${usage.seconds.toFixed(0)} s: ${routes.join(", ")}`);
  return {
    requests: each(({ requests }) => requests.values().reduce((sum, times) => sum + times, 0)),
    kB: each(({ bytes }) => bytes / 1_000),
    cpuMs: each(({ cpuMs }) => cpuMs),
  };
}

async function measureRequests(): Promise<Map<string, Usage>> {
  const { urls } = cluster;
  const count = REQUESTS_PER_NODE * urls.length;
  const entriesCount = Math.ceil(urls.length / NODES_PER_ENTRY);
  const entryOf = (i: number) => urls.at(-1 - (i % entriesCount));
  const keys: string[] = [];
  const missing = (i: number) => `${entryOf(i)}/file/sha1:${randomBytes(20).toString("hex")}/`;
  const kinds: Record<string, (i: number) => Promise<unknown>> = {
    async upload(i) {
      // Through other nodes than the downloads, which would find the blob in the cache.
      const url = urls[2 + (i % entriesCount)];
      keys[i] = JSON.parse(await send(`${url}/`, 200, { method: "POST", body: randomBytes(BLOB_BYTES) })).key;
    },
    download: (i) => send(`${entryOf(i)}/file/${keys[i]}/`, 200),
    "miss, HEAD": (i) => send(missing(i), 404, { method: "HEAD" }),
    "miss, GET": (i) => send(missing(i), 404),
  };
  const usages = new Map<string, Usage>();
  for (const [kind, one] of Object.entries(kinds)) {
    const run = (first: number, length: number) =>
      forEachOf(
        Array.from({ length }, (_, i) => first + i),
        Math.min(CLIENTS_COUNT, entriesCount),
        async (i) => void (await one(i)),
      );
    await run(count, count / 2); // opens the connections
    usages.set(kind, await cluster.during(() => run(0, count)));
  }
  return usages;
}

/** Spreads the scrapes over the interval, as Prometheus does. */
async function scrapeAll(): Promise<void> {
  const scrapes = cluster.urls.map(async (url, i) => {
    await sleep((i * SCRAPE_EVERY_MS) / cluster.urls.length);
    await send(`${url}/metrics`, 200);
  });
  await Promise.all([...scrapes, sleep(SCRAPE_EVERY_MS)]);
}

async function measure(count: number): Promise<Record<string, Costs>> {
  await growTo(cluster, count, (what) => console.log(`${process.uptime().toFixed(0)} s: ${what}`));
  await sleep(REST_MS);
  const usages = await measureRequests();
  const comparisons = await cluster.during(() => compareAt(cluster, cluster.urls));
  await scrapeAll();
  const scrapes = await cluster.during(() => scrapeAll().then(scrapeAll));
  await sleep(REST_MS);
  const idle = await cluster.during(() => sleep(1_000 * Number(values.idle)));

  const costs: Record<string, Costs> = {};
  for (const [kind, usage] of usages) costs[kind] = costsOf(kind, usage, REQUESTS_PER_NODE * count, idle);
  costs["scrape"] = costsOf("scrape", scrapes, 2 * count, idle);
  const comparison = costsOf("comparison", comparisons, count, idle);
  const quiet = costsOf("idle", idle, count * idle.seconds);
  const perSecond = (name: keyof Costs) => quiet[name] + comparison[name] / IDLE_COMPARISON_SECONDS;
  const idleCosts = { requests: perSecond("requests"), kB: perSecond("kB"), cpuMs: perSecond("cpuMs") };
  const rows = Object.entries({ ...costs, comparison, "idle, each node and second": idleCosts });
  const rounded = (row: Costs) =>
    Object.fromEntries(Object.entries(row).map(([name, value]) => [name, +value.toFixed(2)]));
  console.table(Object.fromEntries(rows.map(([name, row]) => [name, rounded(row)])));
  console.log(`memory of each node: ${(cluster.memoryBytes() / 1e6).toFixed(0)} MB`);
  return costs;
}

try {
  const results = [];
  for (const count of values.nodes.split(",")) results.push(await measure(Number(count)));
  for (const [kind, costs] of Object.entries(results.at(-1) ?? {})) {
    for (const [name, value] of Object.entries(costs)) {
      const growth = value / (results[0]?.[kind]?.[name as keyof Costs] as number);
      if (growth <= 2) continue;
      console.log(`${kind}: ${name} has grown by a factor of ${growth.toFixed(1)}`);
      process.exitCode = 1;
    }
  }
} finally {
  await cluster.stop();
  await dispatcher.close();
  rmSync(folder, { recursive: true });
}
