/**
 * `npm run campaign bench-rollover [-- --objects 1000000 --snapshots 23 --every 1m]`: measures the longest lag of a continuous
 * backup while it makes its daily snapshot and prunes. A client stores an object and a blob each second. To save hours, the
 * store is generated, the earlier snapshots are copies of one, and their contents are empty stand-ins, which nothing reads.
 */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { existsSync, linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { gunzipSync, gzipSync } from "node:zlib";
import { requestMetadata } from "../../src/cli/backup/cluster-lists.ts";
import { contentPath } from "../../src/cli/backup/contents.ts";
import type { Saved } from "../../src/cli/backup/lines.ts";
import { currentObjectsIn } from "../../src/cli/backup/listing.ts";
import { savedFormOf } from "../../src/cli/backup/restoring/listed-objects.ts";
import {
  type Header,
  listSnapshots,
  readBeginning,
  snapshotName,
  snapshotPath,
  writeSnapshot,
} from "../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../src/cli/backup/targets/folder-target.ts";
import { addObjects, BUCKETS, shapeOf } from "../support/aged/generator.ts";
import { backupStatusOf, clientOf } from "../support/backup/offsite.ts";
import { DAY_MS } from "../support/backup/site.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { CASK, Server } from "../support/takeover/server.ts";

const TIMEOUT_MS = 3_600_000;
const SETTINGS = { CASK_AAE_INTERVAL: "1h", CASK_LOG_LEVEL: "info", CASK_ENCRYPT_ALL: "false" };

const { values } = parseArgs({
  options: {
    objects: { type: "string", default: "1000000" },
    snapshots: { type: "string", default: "23" },
    every: { type: "string", default: "1m" },
  },
});
const folders = new TemporaryFolders();
const folder = await folders.make();
const drive = join(folder, "data");
const target = join(folder, "target");
try {
  await prepare();
  console.log(
    `prepared ${values.objects} objects and ${values.snapshots} snapshots in ${process.uptime().toFixed(0)} s`,
  );
  const backup = `${target} every=${values.every} keep=${values.snapshots}d`;
  await measure(await Server.start(CASK, drive, { ...SETTINGS, CASK_BACKUP: backup }));
} finally {
  await Server.stopAll();
  await folders.removeAll();
}

async function prepare(): Promise<void> {
  const empty = await Server.start(CASK, drive);
  await empty.cask("backup", target);
  await empty.stop();
  addObjects(join(drive, ".cask"), { ...shapeOf(Number(values.objects)), bucketCount: 0, churnCount: 0, banCount: 0 });
  const server = await Server.start(CASK, drive, SETTINGS);
  await saveWithStandIns(server);
  const { stdout } = await server.cask("--json", "backup", target);
  await server.stop();
  const [first] = (await listSnapshots(new FolderTarget(target))) as [string];
  rmSync(join(target, snapshotPath(first)));
  spreadOverPastDays(join(target, snapshotPath(JSON.parse(stdout).snapshot)));
}

/** The generated objects have no data, so a backup can only take their hashes from an earlier snapshot. */
async function saveWithStandIns(server: Server): Promise<void> {
  const folder = new FolderTarget(target);
  const [name] = (await listSnapshots(folder)) as [string];
  async function* lines(): AsyncGenerator<Saved> {
    for await (const object of currentObjectsIn(requestMetadata(clientOf(server)))) {
      const sha256 = hash("sha256", object.id);
      addStandIn(sha256);
      yield { kind: "current", file: savedFormOf(object), id: object.id, contents: [[sha256, object.sizeBytes]] };
    }
  }
  await writeSnapshot(folder, name, lines(), (await readBeginning(folder, name)) as Header);
}

function addStandIn(sha256: string): void {
  const path = join(target, contentPath(sha256));
  const empty = join(dirname(path), "empty");
  if (!existsSync(empty)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(empty, "");
  }
  linkSync(empty, path);
}

function spreadOverPastDays(snapshotFile: string): void {
  const text = gunzipSync(readFileSync(snapshotFile));
  const bodyStart = text.indexOf("\n") + 1;
  const header = JSON.parse(text.toString("utf8", 0, bodyStart));
  const body = gzipSync(text.subarray(bodyStart), { level: 1 });
  const count = Number(values.snapshots);
  for (let number = 1; number <= count; number++) {
    const listedMs = header.listedMs - (count + 1 - number) * DAY_MS;
    const first = gzipSync(`${JSON.stringify({ ...header, number, listedMs })}\n`);
    writeFileSync(join(target, snapshotPath(snapshotName(listedMs))), Buffer.concat([first, body]));
  }
  rmSync(snapshotFile);
}

async function measure(server: Server): Promise<void> {
  const client = clientOf(server);
  const begunMs = Date.now();
  const awaited = new Set(["made the snapshot", "old snapshot"]);
  let endedMs = begunMs;
  let lagSeconds = 0;
  let blobsLagSeconds = 0;
  for (let count = 0; ; count++) {
    assert(Date.now() - begunMs < TIMEOUT_MS, server.output);
    await client.bucket(BUCKETS.queue).put(`new/${count}`, `object ${count}`);
    await client.store(`blob ${count}`);
    const status = await backupStatusOf(server);
    assert.equal(status.error, null);
    lagSeconds = Math.max(lagSeconds, status.lag_seconds);
    blobsLagSeconds = Math.max(blobsLagSeconds, status.blobs_lag_seconds);
    for (const text of awaited) {
      const note = new RegExp(`backup: [^"\\n]*${text}[^"\\n]*`).exec(server.output);
      if (!note) continue;
      awaited.delete(text);
      endedMs = Date.now();
      console.log(`after ${((endedMs - begunMs) / 1_000).toFixed(0)} s, ${note[0]}`);
    }
    if (awaited.size === 0 && Date.parse(status.saved_until ?? "") > endedMs) break;
    await sleep(1_000);
  }
  console.log(`longest lag with every=${values.every}: ${lagSeconds} s`);
  console.log(
    `for blobs, including the listing after the start: ${blobsLagSeconds} s; load ${loadavg()[1]?.toFixed(1)}`,
  );
}
