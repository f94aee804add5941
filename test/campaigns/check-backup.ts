/**
 * `npm run campaign check-backup [-- --files 100000 --kills 20 --only size|faults]`: backs up three real nodes
 * under load, deletes their disks, restores and compares everything. A smaller cluster then meets
 * killed commands, commands at the same time, a damaged target, and newer files.
 */
import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { mkdtemp, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { loadavg, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { contentPath } from "../../src/cli/backup/contents.ts";
import { removeOld } from "../../src/cli/backup/pruning/keep.ts";
import { listSnapshots, readSnapshot, snapshotPath } from "../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../src/cli/backup/targets/folder-target.ts";
import { parseKeep } from "../../src/config/backup-setting.ts";
import { hasCode } from "../../src/core/errors.ts";
import { type CommandEnd, runCask, startCask } from "../support/backup/cask-command.ts";
import { bytesOf, FilledCluster, JSON_TYPE, send, times } from "../support/backup/filled-cluster.ts";

const FAULT_FILES = 2_000;
const { values } = parseArgs({
  options: {
    files: { type: "string", default: "100000" },
    kills: { type: "string", default: "20" },
    only: { type: "string" },
  },
});

let cluster: FilledCluster;
let folder: string;
const cask = (...args: string[]) => runCask(cluster.url, ...args);

if (values.only !== "faults") await withFiles(Number(values.files), [loseAllDisks]);
if (values.only !== "size") await withFiles(FAULT_FILES, [killBackups, killRestores, runTogether, damage, keepNewer]);

async function withFiles(count: number, checks: ReadonlyArray<() => Promise<void>>): Promise<void> {
  cluster = new FilledCluster();
  folder = await mkdtemp(join(tmpdir(), "cask-target-"));
  try {
    await cluster.renew();
    await cluster.fill(count);
    console.log(`stored ${count} files`);
    for (const check of checks) await check();
  } finally {
    await cluster.stop();
    await rm(folder, { recursive: true });
  }
}

function show(what: string, { cost, result }: CommandEnd): void {
  console.log(`${what}: ${cost}, load ${loadavg()[0]?.toFixed(1)}: ${JSON.stringify(result)}`);
}

/** One client for each node stores, reads, replaces and deletes files meanwhile. */
async function underLoad(work: Promise<CommandEnd>): Promise<CommandEnd> {
  let isRunning = true;
  let requests = 0;
  const clients = cluster.processes.nodes.map(async ({ url, name }) => {
    for (let i = 0; isRunning; i++) {
      const file = `${url}/files/load/${name}-${i % 20}`;
      const bytes = bytesOf(`${name} ${i}`, 4_000);
      await send("PUT", file, bytes);
      assert.deepEqual(await send("GET", file), bytes);
      if (i % 3 === 0) await send("DELETE", file);
      requests += i % 3 === 0 ? 3 : 2;
      await sleep(100);
    }
  });
  const stop = () => {
    isRunning = false;
  };
  const [end] = await Promise.all([work.finally(stop), ...clients]);
  console.log(`${requests} requests of clients succeeded during the backup`);
  return end;
}

async function loseAllDisks(): Promise<void> {
  const facts = await cluster.facts();
  const first = await underLoad(cask("backup", folder));
  show("first backup", first);
  const snapshot = String(first.result["snapshot"]);
  console.log(`its snapshot has ${(await stat(join(folder, snapshotPath(snapshot)))).size} bytes`);
  const { files } = await cluster.processes.node(0).json<{ files: { name: string }[] }>("/files/load/");
  for (const { name } of files) await send("DELETE", `${cluster.url}/files/load/${name}`);
  await times(100, (i) => send("PUT", `${cluster.url}/files/docs/new/${i}`, bytesOf(`new ${i}`, 4_000)));
  const second = await cask("backup", folder);
  show("second backup, with 100 new files", second);
  assert.deepEqual([second.result["sent"], second.result["sentBytes"]], [100, 400_000]);
  await cluster.renew();
  show("restore of the first into new nodes", await cask("restore", folder, "--snapshot", snapshot));
  await cluster.assertEqual(facts);
  console.log(`all facts, and the bytes of ${cluster.hashes.size} files and blobs, are equal`);
}

/** Each kill comes after a random part of the work, so that they are spread over all of it. */
async function killOften(command: string, done: () => Promise<number>, check: () => Promise<void>): Promise<void> {
  const moments = Array.from({ length: Number(values.kills) }, () => Math.random() * 0.9 * FAULT_FILES).sort(
    (a, b) => a - b,
  );
  let killed = 0;
  for (const moment of moments) {
    const running = startCask(cluster.url, command, folder, "--rate", "2");
    const goal = Math.max(moment, (await done()) + 1);
    while ((await done()) < goal && !(await Promise.race([running.ended, sleep(30)])));
    running.kill();
    const { code, notes } = await running.ended;
    assert(!code, notes);
    if (code === null) killed++;
    await check();
  }
  console.log(`killed ${command} ${killed} times`);
}

async function killBackups(): Promise<void> {
  const target = new FolderTarget(folder);
  const contents = async () => {
    const paths = await readdir(join(folder, "contents"), { recursive: true }).catch(() => []);
    return paths.filter((path) => path.includes("/"));
  };
  const written = new Map<string, number>();
  const check = async () => {
    for (const path of await contents()) {
      const { mtimeMs } = await stat(join(folder, "contents", path));
      assert.equal(written.get(path) ?? mtimeMs, mtimeMs, `${path} was sent again`);
      written.set(path, mtimeMs);
    }
    for (const name of await listSnapshots(target)) {
      let count = 0;
      for await (const saved of readSnapshot(target, name)) if (saved.kind !== "bucket") count++;
      assert.equal(count, cluster.hashes.size, `${name} is incomplete`);
    }
  };
  await killOften("backup", async () => (await contents()).length, check);
  show("the last backup", await cask("backup", folder));
  await check();
  show("no content was sent twice; check", await cask("backup", "check", folder));
  await rm(join(folder, "locks"), { recursive: true }); // or they would delay removals for 15 minutes
}

async function killRestores(): Promise<void> {
  const facts = await cluster.facts();
  await cluster.renew();
  const count = async () => (await cluster.facts()).length;
  await killOften("restore", count, async () => undefined);
  show("the last restore", await cask("restore", folder));
  await cluster.assertEqual(facts);
}

/** Contents return that only old snapshots name, so a removal at the wrong moment would lose them. */
async function runTogether(): Promise<void> {
  const removals = { done: 0, refused: 0 };
  for (let round = 0; round < 5; round++) {
    await times(50, (i) => cluster.put(`docs/changing/${i}`, bytesOf(`${i} ${round % 2}`, 1_000)));
    const backups = Promise.all([cask("backup", folder), cask("backup", folder)]);
    while (!(await Promise.race([backups, sleep(Math.random() * 1_500)]))) {
      try {
        await removeOld(new FolderTarget(folder), parseKeep("1d"));
        removals.done++;
      } catch (error) {
        if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
        removals.refused++;
      }
    }
    await cask("backup", "check", folder);
  }
  console.log(`5 times two backups beside removals ${JSON.stringify(removals)}: all snapshots are intact`);
}

async function damage(): Promise<void> {
  const snapshot = snapshotPath(String((await cask("backup", folder)).result["snapshot"]));
  const sha256 = hash("sha256", await send("GET", `${cluster.url}/files/docs/5/5`));
  for (const path of [snapshot, contentPath(sha256)]) {
    const bytes = await readFile(join(folder, path));
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
    await writeFile(join(folder, path), bytes);
  }
  const facts = (await cluster.facts()).filter((line) => !line.includes('"name":"5/5"'));
  cluster.hashes.delete("/files/docs/5/5");
  await cluster.renew();
  for (const command of [["backup", "check"], ["restore"]]) {
    const end = await startCask(cluster.url, ...command, folder).ended;
    show(`${end.notes}${command.join(" ")} of a damaged target`, end);
    assert.deepEqual([end.code, end.result["problems"]], [1, 2]);
    assert(end.notes.includes(snapshot) && end.notes.includes("docs/5/5"));
  }
  await cluster.assertEqual(facts);
}

async function keepNewer(): Promise<void> {
  await cask("backup", folder);
  await times(50, (i) => cluster.put(`docs/changing/${i}`, bytesOf(`newer ${i}`, 1_000)));
  await cluster.put("docs/added", bytesOf("added", 1_000));
  await send("PUT", `${cluster.url}/files/docs/`, '{"ttl":999999}', JSON_TYPE);
  const facts = await cluster.facts();
  await times(20, (i) => send("DELETE", `${cluster.url}/files/media/${10 * i}`));
  const end = await cask("restore", folder);
  show("restore beside 50 newer files, 20 deleted ones and other settings", end);
  assert.deepEqual([end.result["newer"], end.result["restored"]], [50, 20]);
  await cluster.assertEqual(facts);
}
