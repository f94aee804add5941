import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { request } from "undici";
import type { WebhooksStatus } from "../../src/api/schemas/events.ts";
import { idAt } from "../../src/model/metadata/store/order.ts";
import { setNote } from "../../src/model/metadata/store/registers.ts";
import { openTable } from "../../src/model/metadata/store/table.ts";
import { WebhookReceiver } from "../support/fakes/webhook-receiver.ts";
import { clusterWithRule, WATCHED } from "../support/processes/event-site.ts";
import { type NodeProcess, until } from "../support/processes/processes.ts";

/**
 * `npm run campaign bench-events [-- --nodes 3] [--rounds 12] [--backlog 1000000]`: uploads with and without a rule, the
 * time from answer to webhook, and idle work. With `--backlog`, it measures the memory of one node instead.
 */

const WRITERS_COUNT = 8;
const BODY = Buffer.alloc(4_096, 1);

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "3" },
    rounds: { type: "string", default: "12" },
    backlog: { type: "string" },
  },
});
const hook = new WebhookReceiver();
await hook.start();
const cluster = await clusterWithRule(values.backlog ? 1 : Number(values.nodes), hook.url);
const answeredMs = new Map<string, number>();
let count = 0;
try {
  if (values.backlog) for (const size of [1_000, Number(values.backlog)]) await measureBacklog(cluster.node(0), size);
  else await measureRates();
} finally {
  hook.stop();
  await cluster.stop();
}

function median(all: readonly number[]): number {
  return all.toSorted((a, b) => a - b)[all.length >> 1] as number;
}

async function measureRates(): Promise<void> {
  await upload(WATCHED, 5_000); // compiles the code
  const rounds = [];
  for (let round = 0; round < Number(values.rounds); round++) {
    const first = round % 2 === 0 && (await upload("plain", 1_000));
    rounds.push({ ...(await upload(WATCHED, 1_000)), plain: (first || (await upload("plain", 1_000))).rate });
  }
  const ratio = median(rounds.map((each) => each.rate / each.plain));
  const plain = median(rounds.map((each) => each.plain));
  console.log(`${plain.toFixed(0)} uploads/s without a rule, and ${ratio.toFixed(3)} of that with one`);
  const delays = rounds.flatMap((each) => each.delays);
  console.log(
    `from answer to webhook: median ${median(delays).toFixed(0)} ms, at most ${Math.max(...delays).toFixed(0)} ms`,
  );
  await sleep(13_000); // rounds go on for ten seconds
  const before = await requestsAboutNames();
  await sleep(5_000);
  console.log(`idle: ${(await requestsAboutNames()) - before} requests about names in 5 s`);
}

async function requestsAboutNames(): Promise<number> {
  const pages = await Promise.all(cluster.nodes.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()));
  return [...pages.join().matchAll(/_count\{route="directory".* (\d+)/g)].reduce(
    (sum, [, each]) => sum + Number(each),
    0,
  );
}

async function upload(bucket: string, ms: number) {
  const begunMs = performance.now();
  answeredMs.clear();
  const write = async () => {
    while (performance.now() < begunMs + ms) {
      const { url } = cluster.node(count % cluster.nodes.length);
      const path = `${bucket}/${count++}`;
      const { statusCode, body } = await request(`${url}/files/${path}`, { method: "PUT", body: BODY });
      answeredMs.set(path, performance.now());
      assert.equal(statusCode, 201, await body.text());
    }
  };
  await Promise.all(Array.from({ length: WRITERS_COUNT }, write));
  const rate = (1_000 * answeredMs.size) / (performance.now() - begunMs);
  await until("all events", async () => bucket !== WATCHED || hook.accepted.length === answeredMs.size);
  return { rate, delays: hook.accepted.splice(0).map(({ Key, atMs }) => atMs - (answeredMs.get(Key) as number)) };
}

/** Fills the list of a stopped node with empty files, and sets the cursor. So only the backlog differs between calls. */
async function measureBacklog(node: NodeProcess, size: number): Promise<void> {
  hook.statusOf = () => 503;
  await node.stop();
  const table = openTable(join(node.root, "files.sqlite"), "bench");
  table.nowMs = Date.now();
  const details = JSON.stringify({
    parts: [],
    sha1: "0".repeat(40),
    type: null,
    headers: {},
    metadata: {},
    modifiedMs: table.nowMs,
  });
  const total = Number(values.backlog);
  table.transaction(() => {
    for (; count < total; count++) {
      const id = idAt(table.nowMs) + String(count).padStart(20, "0");
      table.begin({ id, bucket: WATCHED, name: id, expiresMs: null, sizeBytes: 0, details });
      table.publish(id);
    }
    setNote(table, `events-sent/hook/${WATCHED}`, { cursor: { bench: 2 * (total - size) } }); // two changes for each file
  });
  table.close();
  node.start();
  await sleep(12_000);
  const begunMs = performance.now();
  const [queue] = (await node.json<WebhooksStatus>("/webhooks/")).queues;
  const mebibytes = Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"))?.[1]) / 1_024;
  console.log(
    `backlog of ${queue?.backlog}: ${mebibytes.toFixed(0)} MiB, status in ${(performance.now() - begunMs).toFixed(0)} ms`,
  );
}
