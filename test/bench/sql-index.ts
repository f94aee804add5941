/**
 * `npm run campaign bench-index [-- --count 1000000]`: stores many small blobs in a data folder, and lets a
 * node index them in PostgreSQL. Then measures the next comparison, and each query in docs/sql-index.md
 * with three replicas of each blob and as many files.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { DOCUMENTS, documentedQueries } from "../support/processes/index-queries.ts";
import { PostgresServer } from "../support/processes/postgres.ts";
import { fillFolder } from "./fill-folder.ts";
import { type Server, startNode } from "./servers.ts";
import { cpuSeconds } from "./wrk.ts";

const { values: options } = parseArgs({ options: { count: { type: "string", default: "1000000" } } });
const count = Number(options.count);
const BLOB_BYTES = 64;

const say = (line: string) => process.stdout.write(`${line}\n`);
const folder = mkdtempSync(join(tmpdir(), "cask-index-"));
const root = join(folder, "data");
const postgres = await PostgresServer.start();
let node: Server | undefined;
try {
  await fillFolder(root, { count, bytes: BLOB_BYTES, say });
  await indexed("to index all replicas from nothing");
  await indexed("to compare them after a restart");
  const [size] = await postgres.query("SELECT pg_database_size(current_database()) AS bytes");
  say(`${(Number(size?.["bytes"]) / count).toFixed(0)} bytes in the database for each replica`);
  await addOthers();
  for (const { question, sql } of documentedQueries()) {
    const ms = await timed(() => postgres.query(sql));
    say(`${question.padEnd(60)} ${ms.toFixed(0)} ms`);
  }
} finally {
  await node?.stop();
  await postgres.remove();
  rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const begunMs = performance.now();
  await work();
  return performance.now() - begunMs;
}

/** Starts the node, and waits until its rows were compared with its replicas. */
async function indexed(what: string): Promise<void> {
  const settings = { CASK_DISK_BACKEND_ROOT: root, CASK_INDEX: postgres.url };
  node = await startNode({ name: "indexed", main: "dist/main.js", folder, settings });
  const { url } = node;
  const ms = await timed(async () => {
    while (await isComparing(url)) await sleep(100);
  });
  const cpu = `, with ${cpuSeconds(node.pids).toFixed(1)} s of processor time in the node`;
  const [rows] = await postgres.query("SELECT count(*) AS count FROM cask_replicas");
  say(`${(ms / 1_000).toFixed(1)} s ${what}: ${rows?.["count"]}, ${Math.round(count / (ms / 1_000))} a second${cpu}`);
  await node.stop();
}

async function isComparing(url: string): Promise<boolean> {
  const answer = await fetch(`${url}/status/`, { headers: { accept: "application/json" } });
  const { index, repair } = (await answer.json()) as Status;
  return repair.inventory.keys === null || index.comparing || index.waiting > 0;
}

interface Status {
  readonly index: { readonly comparing: boolean; readonly waiting: number };
  readonly repair: { readonly inventory: { readonly keys: number | null } };
}

/** Two more nodes in other zones with the same blobs, and a file for each blob. */
async function addOthers(): Promise<void> {
  for (const other of ["node1", "node2"]) {
    await postgres.query(
      `INSERT INTO cask_nodes SELECT '${other}', url, 'zone of ${other}', 3, updated, 1 FROM cask_nodes LIMIT 1`,
    );
    await postgres.query(
      `INSERT INTO cask_replicas SELECT key, '${other}', bytes, kind FROM cask_replicas WHERE node = 'node0'`,
    );
  }
  await postgres.query(`INSERT INTO cask_file_blobs
    SELECT md5(key), 0, key, 'bucket' || ascii(right(key, 1)), 'folder/' || key, bytes, '2026-01-01T00:00:00.000Z'
    FROM cask_replicas WHERE node = 'node0'`);
  await postgres.query(DOCUMENTS);
  await postgres.query("INSERT INTO documents SELECT key FROM cask_replicas WHERE node = 'node0'");
  await postgres.query("VACUUM ANALYZE");
}
