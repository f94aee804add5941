/**
 * `npm run campaign catch-up -- [--objects 1000000] [--peers CHECKOUT]`: replaces the drive of one of three machines in a
 * large store, and kills that machine once while it receives the metadata and once while it applies it. Clients use all
 * machines meanwhile. With `--peers`, the other two run another build, which need not be able to resume an answer.
 */
import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Status } from "../../src/api/status/status.ts";
import { addObjects, BUCKETS, objectKeyAt, shapeOf } from "../support/aged/generator.ts";
import { withUrls } from "../support/machines/commands.ts";
import { exitOnInterrupt, Fleet } from "../support/machines/fleet.ts";
import type { Machine } from "../support/machines/machine.ts";
import { addMachines, startMachines, stopMachines } from "../support/parallel-use/servers.ts";

const POLL_MS = 100;
const PHASE_TIMEOUT_MS = 30 * 60_000;
const SPACE_RATIO_MAX = 1.2;

const { values } = parseArgs({
  options: { objects: { type: "string", default: "1000000" }, peers: { type: "string" } },
});
const shape = shapeOf(Number(values.objects));

exitOnInterrupt();
const fleet = new Fleet();
addMachines(fleet, "three-nodes", false);
const [first, second, replaced] = fleet.machines as [Machine, Machine, Machine];
const command = withUrls(fleet.machines);
const statusCounts: Record<string, number> = {};
const problems = new Set<string>();
let peakBytes = 0;
let isCaughtUp = false;

console.log(`drives and logs: ${fleet.folder}`);
await prepare();
await Promise.all([catchUp(), watchSpace(), ...fleet.machines.map(useAsClient)]);
await judge();
await fleet.remove();

async function prepare(): Promise<void> {
  for (const peer of [first, second]) peer.built = values.peers ?? ".";
  await startMachines(fleet);
  await stopMachines(fleet);
  for (const peer of [first, second]) addObjects(dirname(databaseOf(peer)), shape);
  for (const peer of [first, second]) peer.start(command);
  for (const peer of [first, second]) {
    const upload = { method: "PUT", path: `/${BUCKETS.queue}/first`, body: "x" };
    await until(`${peer.host} takes uploads`, async () => (await peer.s3(upload)).status === 200);
  }
  replaced.replaceDrive(1);
}

async function catchUp(): Promise<void> {
  replaced.start(command);
  await killAt(/([\d,]+) rows received/, shape.objectCount / 2, values.peers === undefined);
  await killAt(/(\d+) % of/, 50, true);
  await until("the metadata is complete", async () => {
    const status = await replaced.api<Status>("/status/").catch(() => null);
    return status?.names.complete === true;
  });
  isCaughtUp = true;
}

/** Kills the machine when its readiness probe shows enough progress, and waits until it has come further than that. */
async function killAt(pattern: RegExp, threshold: number, mustResume: boolean): Promise<void> {
  const progress = async () => Number(pattern.exec((await replaced.probe("/readyz")).body)?.[1]?.replaceAll(",", ""));
  await until(`${pattern} reaches ${threshold}`, async () => (await progress()) >= threshold);
  await replaced.kill();
  replaced.start(command);
  await until("it has gone on after the kill", async () => {
    const reached = await progress();
    if (mustResume && reached < threshold) problems.add(`${pattern} started over`);
    return reached > 1.2 * threshold;
  });
}

async function watchSpace(): Promise<void> {
  while (!isCaughtUp) {
    const sizes = ["", "-wal", "-shm"].map((suffix) => sizeOf(databaseOf(replaced) + suffix));
    peakBytes = Math.max(
      peakBytes,
      sizes.reduce((sum, size) => sum + size),
    );
    await sleep(POLL_MS);
  }
}

/** The peers must serve every request. The replaced machine may be down or refuse, but gives no wrong answer. */
async function useAsClient(machine: Machine): Promise<void> {
  const send = async (method: string, path: string, more = {}) => {
    const { status, body } = await machine.s3({ method, path, ...more });
    const outcome = `${method} at ${machine === replaced ? "the new drive" : "a peer"}: ${status || "no answer"}`;
    statusCounts[outcome] = (statusCounts[outcome] ?? 0) + 1;
    if (status !== 200 && !(machine === replaced && [0, 503].includes(status))) problems.add(`${outcome} ${body}`);
  };
  for (let i = 0; !isCaughtUp; i++) {
    await send("GET", `/${BUCKETS.large}/${objectKeyAt((i * 7_919) % shape.objectCount)}`);
    const isReady = machine !== replaced || (await machine.probe("/readyz")).status === 200;
    if (isReady)
      await send("PUT", `/${BUCKETS.large}/${objectKeyAt((i * 104_729) % shape.objectCount)}`, { body: "new" });
    await sleep(POLL_MS);
  }
}

async function judge(): Promise<void> {
  await until("the new drive takes uploads", async () => {
    return (await replaced.s3({ method: "PUT", path: `/${BUCKETS.queue}/last`, body: "x" })).status === 200;
  });
  await stopMachines(fleet);
  const finalBytes = sizeOf(databaseOf(replaced));
  const megabytes = (bytes: number) => `${Math.round(bytes / 1e6)} MB`;
  console.table(statusCounts);
  console.log(
    `peak ${megabytes(peakBytes)}, final ${megabytes(finalBytes)}, a peer ${megabytes(sizeOf(databaseOf(first)))}`,
  );
  assert.deepEqual([...problems], []);
  assert.deepEqual(summaryOf(replaced), summaryOf(first));
  assert.ok(peakBytes <= SPACE_RATIO_MAX * finalBytes, "the backlog took too much space");
}

function summaryOf(machine: Machine) {
  const db = new DatabaseSync(databaseOf(machine), { readOnly: true });
  const sql =
    "SELECT state, count(*), total(size), max(id) FROM versions WHERE bucket <> '' AND size >= 0 GROUP BY state";
  const summary = db.prepare(sql).all();
  db.close();
  return summary;
}

function databaseOf(machine: Machine): string {
  return join(machine.mountPoint(1), "data", ".cask", "files.sqlite");
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}

async function until(what: string, isReached: () => Promise<boolean>): Promise<void> {
  const begunMs = performance.now();
  while (!(await isReached())) {
    assert.ok(performance.now() < begunMs + PHASE_TIMEOUT_MS, `timed out until ${what}`);
    await sleep(POLL_MS);
  }
  console.log(`${((performance.now() - begunMs) / 1_000).toFixed(1)} s until ${what}`);
}
