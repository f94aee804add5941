/**
 * `npm run campaign bench-many-names [-- --files 100000] [--nodes 3] [--new-disk FOLDER]`: measures nodes that know many
 * names. Shows the time to start, to list all names for a backup, to fetch all names after the loss of a disk, and to end them all, and
 * how long clients wait meanwhile. Needs Linux.
 *
 * All nodes share one disk and the cores. `--new-disk` comes closer to a machine for each: the node that
 * lost its disk gets this folder, and a lower priority than the others.
 *
 * For millions of names: `--seconds N` ends the list and the expiry after this time. `--keep FOLDER` saves the filled
 * nodes there, or starts from those that an earlier run with the same numbers has saved. With `--nodes 1`,
 * `--join` adds an empty node, which fetches the names and then compares them, instead of ending them.
 * Work on all names begins with the list in the page cache, or with `--cold` on the disk.
 */

import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, cpSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync } from "node:fs";
import { setPriority, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs, promisify } from "node:util";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { NodeProcess, ProcessCluster, SECRET, until } from "../support/processes/processes.ts";
import { sendRaw } from "../support/s3/signed-request.ts";

const { values } = parseArgs({
  options: {
    files: { type: "string", default: "100000" },
    nodes: { type: "string", default: "3" },
    "new-disk": { type: "string" },
    seconds: { type: "string", default: "86400" },
    cold: { type: "boolean" },
    join: { type: "boolean" },
    keep: { type: "string" },
  },
});
const count = Number(values.files);
const limitMs = 1_000 * Number(values.seconds);
const REQUESTS_COUNT = 1_000;
const LONG_MS = 1_800_000;
const random = new SeededRandom(1);
const say = (line: string) => process.stdout.write(`${line}\n`);
const listOf = (node: NodeProcess) => join(node.root, "files.sqlite");

function processorSeconds({ pid }: NodeProcess): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

function memoryMib({ pid }: NodeProcess, field = "VmRSS"): number {
  return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) >> 10;
}

/** Gives all nodes the same list, in which all files have the bytes of the first one. */
function multiply(first: NodeProcess, others: readonly NodeProcess[]): void {
  const db = new DatabaseSync(listOf(first));
  db.exec(`PRAGMA cache_size = -500000; PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY; PRAGMA temp_store = MEMORY;
    INSERT INTO series (id, name, seen) VALUES (1000, 'feedfeedfeed', ${count});
    WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < ${count})
    INSERT INTO versions SELECT substr(id, 1, 12) || printf('%020x', i), bucket, printf('d%02d/file%07d', i % 100, i),
      state, changed_ms, NULL, size, json_remove(details, '$.sum'), 1000, i, 0
    FROM versions CROSS JOIN numbers WHERE name = 'first'`);
  for (const other of others) {
    db.exec(`ATTACH '${listOf(other)}' AS other; INSERT INTO tokens SELECT * FROM other.tokens; DETACH other`);
  }
  db.close();
  for (const other of others) {
    for (const end of ["-wal", "-shm"]) rmSync(listOf(other) + end, { force: true });
    copyFileSync(listOf(first), listOf(other));
  }
}

/** Returns the status, or "wrong". */
async function ask(node: NodeProcess, kind: string): Promise<string> {
  const i = 1 + Math.floor(random.next() * count * 0.9);
  const bucket = "/files/docs/";
  const name = `d${String(i % 100).padStart(2, "0")}/file${String(i).padStart(7, "0")}`;
  const path = {
    PUT: `${bucket}${name}-new`,
    GET: bucket + name,
    list: `${bucket}?limit=100&prefix=${name.slice(0, -4)}`,
    dashboard: "/",
  }[kind];
  const response = await fetch(
    node.url + path,
    kind === "PUT" ? { method: kind, body: "new" } : kind === "dashboard" ? { headers: { accept: "text/html" } } : {},
  );
  const text = await response.text();
  const isRight = () => (kind === "list" ? JSON.parse(text).files.length >= 99 : kind !== "GET" || text === "first");
  return response.ok && !isRight() ? "wrong" : String(response.status);
}

async function client(node: NodeProcess, kind: string, isDone: () => boolean): Promise<string> {
  const times: number[] = [];
  const answers = new Map<string, number>();
  do {
    const begun = performance.now();
    const answer = await ask(node, kind);
    times.push(performance.now() - begun);
    answers.set(answer, (answers.get(answer) ?? 0) + 1);
    await sleep(kind === "dashboard" ? 2_000 : 150 + 100 * random.next());
  } while (!isDone());
  const place = times.indexOf(Math.max(...times)) + 1;
  times.sort((a, b) => a - b);
  const [median, slowest] = [times[times.length >> 1], times.at(-1)].map((ms) => ms?.toFixed(1));
  const shown = [...answers].map(([answer, times]) => `${times} × ${answer}`).join(", ");
  return `  ${kind} through ${node.name}: ${shown}; median ${median} ms, slowest ${slowest} ms (number ${place})`;
}

async function measure(what: string, kinds: readonly string[], work: () => Promise<unknown>): Promise<void> {
  const begun = performance.now();
  const before = nodes.map(processorSeconds);
  let isDone = false;
  const clients = [...new Set([first, last])].flatMap((node) => kinds.map((kind) => client(node, kind, () => isDone)));
  await work();
  isDone = true;
  const used = nodes.map((node, i) => (processorSeconds(node) - (before[i] as number)).toFixed(1));
  say(
    `${what}: ${((performance.now() - begun) / 1_000).toFixed(1)} s, processor time ${used.join(", ")} s, memory ${nodes.map((node) => memoryMib(node)).join(", ")} MiB`,
  );
  for (const line of await Promise.all(clients)) say(line);
}

/** Puts the whole list into the page cache, or takes it out. Left alone, the system would keep only a small list. */
async function setCached(isCached: boolean): Promise<void> {
  const how = isCached ? ["bs=1M"] : ["iflag=nocache", "count=0"];
  for (const node of nodes) await promisify(execFile)("dd", [`if=${listOf(node)}`, "of=/dev/null", ...how]);
}

/** The processor time of single requests depends less on other programs than their duration does. */
async function measureRequests(isCached: boolean): Promise<void> {
  for (const kind of ["GET", "list", "PUT"]) {
    await setCached(isCached);
    const before = processorSeconds(first);
    let allMs = 0;
    for (let i = 0; i < REQUESTS_COUNT; i++) {
      if (!isCached && i % 20 === 0) await setCached(false);
      const begun = performance.now();
      const answer = await ask(first, kind);
      allMs += performance.now() - begun;
      if (!answer.startsWith("20")) throw new Error(`${kind}: ${answer}`);
    }
    const totals = [allMs, 1_000 * (processorSeconds(first) - before)];
    const [ms, usedMs] = totals.map((total) => (total / REQUESTS_COUNT).toFixed(2));
    say(`one ${kind} from the ${isCached ? "page cache" : "disk"}: ${ms} ms, processor time ${usedMs} ms`);
  }
}

async function untilStatus(node: NodeProcess, holds: (text: string) => boolean): Promise<void> {
  const look = async () => holds(JSON.stringify(await node.status())) || sleep(500, false);
  await until(`${node.name} has finished`, look, LONG_MS);
}

async function setBucket(settings: object): Promise<void> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(`${first.url}/files/docs/`, { method: "PUT", headers, body: JSON.stringify(settings) });
  const text = await response.text();
  if (text.includes("keeps its ttl")) return setBucket(settings);
  if (!response.ok) throw new Error(text);
}

async function replaceDisk(): Promise<void> {
  await last.stop();
  rmSync(last.root, { recursive: true });
  symlinkSync(newDisk, last.root);
  execFileSync("sync");
  last.start();
  if (values["new-disk"]) setPriority(last.pid, 10);
  await until("it listens", async () => (await fetch(`${last.url}/healthz`)).ok);
  await measure(`${last.name} has a new disk`, ["PUT", "GET", "list"], () => untilStatus(last, isComplete));

  await last.stop(); // for its usual priority
  last.start();
  await cluster.untilMet();
}

async function listForBackup(): Promise<void> {
  const response = await fetch(`${first.url}/backup/`, { headers: { "x-cask-cluster-secret": SECRET } });
  const endMs = performance.now() + limitMs;
  let end = "";
  let lines = 0;
  for await (const bytes of response.body ?? []) {
    end = end.slice(-100) + Buffer.from(bytes.subarray(-100));
    for (let at = bytes.indexOf(10); at >= 0; at = bytes.indexOf(10, at + 1)) lines++;
    if (performance.now() > endMs) return void say(`stopped after ${lines} lines of`);
  }
  if (!end.includes('"done":true')) throw new Error(`the list ends with ${end}`);
}

async function fill(): Promise<void> {
  for (const node of nodes) await untilStatus(node, isComplete);
  await fetch(`${first.url}/files/docs/first`, { method: "PUT", body: "first" });
  await setBucket({ max_bytes: 2 ** 40 });
  await Promise.all(nodes.map((node) => node.stop()));
  const folder = dirname(first.root);
  const kept = values.keep && join(values.keep, `${size}-${count}`);
  if (kept && existsSync(kept)) {
    rmSync(folder, { recursive: true });
    return cpSync(kept, folder, { recursive: true });
  }
  multiply(first, nodes.slice(1));
  if (kept) cpSync(folder, kept, { recursive: true });
}

async function addNode(): Promise<void> {
  const [port, gossipPort] = (await freePorts(2)).map(String) as [string, string];
  const added = new NodeProcess("added", {
    ...first.settings,
    CASK_UUID: "added",
    CASK_PORT: port,
    CASK_BASE_URL: `http://127.0.0.1:${port}`,
    CASK_GOSSIP_PORT: gossipPort,
    CASK_NEIGHBORS: first.url,
    CASK_DISK_BACKEND_ROOT: newDisk,
  });
  added.start();
  nodes.push(added);
  await measure("a new disk", ["PUT", "GET", "list"], () => untilStatus(added, isComplete));
  say(
    `  the new node: at most ${memoryMib(added, "VmHWM")} MiB, a list of ${Math.round(statSync(listOf(added)).size / 2 ** 20)} MiB`,
  );
  await setCached(!values.cold);
  const before = await comparedPages();
  await measure("the comparison", ["PUT", "GET", "list"], () => sleep(Math.min(limitMs, 20_000)));
  say(`  ${(await comparedPages()) - before} pages of 200 names were compared`);
}

async function comparedPages(): Promise<number> {
  const { workers } = await first.json<{ workers: { name: string; steps: number }[] }>("/status/");
  return workers.find(({ name }) => name === "compare names")?.steps as number;
}

/** The rule spares the uploads of the clients, which are smaller. */
async function applyLifecycle(): Promise<void> {
  const send = (method: string, body: string) =>
    sendRaw(`http://127.0.0.1:${s3Port}`, { method, path: "/docs?lifecycle", body });
  const filter = "<Filter><ObjectSizeGreaterThan>4</ObjectSizeGreaterThan></Filter>";
  const rule = `<Status>Enabled</Status>${filter}<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>`;
  const answer = await send("PUT", `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`);
  if (answer.status !== 200) throw new Error(answer.body);
  await until("the pass begins", async () => endedCount() > 500 || sleep(200, false), LONG_MS);
  const before = endedCount();
  await measure("a lifecycle rule", ["PUT", "dashboard"], () => sleep(Math.min(limitMs, 20_000)));
  say(`  ${endedCount() - before} files have ended`);
  await send("DELETE", "");
}

async function endObjects(): Promise<void> {
  await applyLifecycle();
  const before = endedCount();
  await setBucket({ ttl: 1 });
  // To take the ttl away ends the files that have expired.
  const expire = () => Promise.race([setBucket({ ttl: null }), sleep(limitMs, null, { ref: false })]);
  await measure("files expire", ["PUT", "dashboard"], expire);
  say(`  ${endedCount() - before} files have ended`);
}

function endedCount(): number {
  const db = new DatabaseSync(listOf(first), { readOnly: true });
  const row = db.prepare("SELECT count(*) AS count FROM versions WHERE state = 2 AND removed = 0").get();
  db.close();
  return Number(row?.["count"]);
}

const size = Number(values.nodes);
const cluster = await ProcessCluster.start(size, {
  CASK_CLUSTER_SECRET: SECRET,
  CASK_REPLICATION: String(Math.min(3, size)),
  CASK_WRITE_QUORUM: size > 2 ? "2" : "1",
  CASK_GOSSIP_PROFILE: "lan",
});
const { nodes } = cluster;
const first = cluster.node(0);
const last = cluster.node(size - 1);
const newDisk = mkdtempSync(join(values["new-disk"] ?? tmpdir(), "cask-new-disk-"));
const [s3Port] = await freePorts(1);
const isComplete = (status: string) => status.includes('"complete":true');
try {
  await fill();
  execFileSync("sync"); // or the nodes would wait for these writes
  for (const node of nodes) node.start(node === first ? { CASK_S3_API_PORT: String(s3Port) } : {});
  await measure(`start with ${count} names`, [], () => cluster.untilMet());
  console.log(`files.sqlite takes ${Math.round(statSync(listOf(first)).size / count)} bytes per object`);
  await measure("with max_bytes", ["PUT", "GET", "list", "dashboard"], () => sleep(20_000));
  for (const isCached of [false, true]) await measureRequests(isCached);
  await setCached(!values.cold);
  await measure("the list for a backup", ["PUT", "GET"], listForBackup);
  if (size > 1) await replaceDisk();
  await setCached(!values.cold);
  await (values.join ? addNode() : endObjects());
} finally {
  await cluster.stop();
  rmSync(newDisk, { recursive: true });
}
