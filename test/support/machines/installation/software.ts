/** The procedures that install cask, or change its version or settings, and the passing of time. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { DAY_MS } from "../../../../src/core/limits.ts";
import type { Installation } from "./installation.ts";
import { WEBHOOK_URL } from "./outside.ts";

/** Three of these span the interval of the workers that forget what was deleted long ago. */
const WORK_OF_A_WEEK_MS = 22_000;

/** docs/single-server.md, with encryption and a webhook. */
export async function install(installation: Installation): Promise<void> {
  const { life, ledger } = installation;
  const host = await installation.newHost(life.driveCount);
  host.release = life.steps.includes("upgrade") ? "previous" : "current";
  installation.hosts = [host];
  await host.type(installation.section("docs/single-server.md#3. Write the settings").block("MINIO_VOLUMES"));
  const encryption = installation.section("docs/encryption.md#Server-side encryption");
  await host.type(encryption.command("openssl rand"));
  await host.type(encryption.command("chown"));
  host.set({
    CASK_ENCRYPTION_KEYS_FILE: "/etc/cask/keys",
    CASK_ENCRYPT_ALL: "true",
    CASK_WEBHOOKS: `hook=${WEBHOOK_URL}`,
    CASK_BACKUP: `${host.settings["CASK_BACKUP"]} every=2s`,
    CASK_TRIM_GRACE: "5s", // a drain waits until the other nodes have run for this long
    ...(!life.setsClusterSecret && { CASK_CLUSTER_SECRET: undefined }),
  });
  installation.writeFolders(host);
  await host.type("cask config check /etc/cask/env");
  await installation.startAll();
  await ledger.createBuckets(host);
  await ledger.doBusiness(() => host);
  ledger.user = await installation.addKey(host, "shop");
}

export function upgrade(installation: Installation): Promise<void> {
  return installation.restartInTurn((host) => {
    host.release = "current";
  });
}

/** Lowers the replication, and raises it again. */
export async function changeReplication(installation: Installation): Promise<void> {
  for (const replication of ["2", "3"]) {
    installation.setEverywhere({ CASK_REPLICATION: replication });
    await installation.restartInTurn();
    for (const { service } of installation.hosts) assert.match(service.log, new RegExp(`${replication} replicas`));
    await installation.ledger.doBusiness(() => installation.anyHost());
  }
  installation.setEverywhere({ CASK_REPLICATION: undefined });
}

export async function letWeeksPass(installation: Installation): Promise<void> {
  const { application, site, ledger } = installation;
  for (let week = 0; week < 3; week++) {
    // A request that is signed just before the jump would be refused as too old.
    await application.whileStopped(() => site.moveClock((7 * DAY_MS) / 1_000));
    await sleep(WORK_OF_A_WEEK_MS);
    await ledger.doBusiness(() => installation.anyHost());
  }
}
