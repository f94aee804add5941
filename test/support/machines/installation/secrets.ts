/** The procedures that replace a secret. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { until } from "../../processes/processes.ts";
import type { Host } from "./host.ts";
import { type Installation, newSecret } from "./installation.ts";

/** Gives a command the server's variables, as docs/single-server.md does for a restore. */
export function withSettings(command: string): string {
  return `(set -a; . /etc/cask/env; ${command})`;
}

export async function changeRootPassword(installation: Installation): Promise<void> {
  const former = installation.first.root;
  installation.setEverywhere({ MINIO_ROOT_PASSWORD: newSecret() });
  if (installation.first.settings["CASK_CLUSTER_SECRET"]) await installation.restartInTurn();
  else {
    await installation.stopAll();
    await installation.startAll();
    const section = installation.section("docs/backup.md#Recover from the loss of all disks");
    await installation.first.type(withSettings(section.command("cask backup")));
  }
  installation.ledger.removedKeys.push(former);
}

/** The three rounds of deploy/README.md, each a rolling restart, because the secret is in a variable. */
export async function changeClusterSecret(installation: Installation): Promise<void> {
  const { first } = installation;
  const print = installation.section("docs/encryption-reference.md#The cluster secret").command("cask secret");
  const old = first.settings["CASK_CLUSTER_SECRET"] ?? (await first.type(print.replace("./files", "/mnt/data"))).trim();
  const next = newSecret();
  installation.setEverywhere({ CASK_CLUSTER_SECRET: old, CASK_CLUSTER_SECRET_OLD: next });
  await installation.restartInTurn();
  installation.setEverywhere({ CASK_CLUSTER_SECRET: next, CASK_CLUSTER_SECRET_OLD: old });
  await installation.restartInTurn();
  await untilOutput(first, "cask key list", /no (stored )?(access )?key needs/i);
  installation.setEverywhere({ CASK_CLUSTER_SECRET_OLD: undefined });
  await installation.restartInTurn();
}

export async function rotateMasterKey(installation: Installation): Promise<void> {
  const { first, hosts } = installation;
  const section = installation.section("docs/encryption.md#Rotate the master key");
  const distribute = () => {
    for (const host of hosts.slice(1)) host.write("keys", first.read("keys"));
    for (const { service } of hosts) service.reload();
  };
  await first.type(section.command("keys.new"));
  distribute();
  await untilOutput(first, "cask status", /for new objects.*\nencryption key/);
  await first.type(section.command("cask encrypt"));
  await first.type(section.command("cask purge"));
  await untilOutput(first, "cask status", /for new objects.*\nencryption key \w+: needed by no object/);
  first.write("keys", `${first.read("keys").split("\n")[0]}\n`);
  distribute();
  await untilOutput(first, "cask status", /for new objects.*\n(?!encryption key)/);
}

export async function changeBackupPassword(installation: Installation): Promise<void> {
  const { first } = installation;
  const password = newSecret();
  first.write("new-password.txt", `${password}\n`);
  const section = installation.section("docs/backup-reference.md#Change the password");
  await first.type(withSettings(section.command("cask backup password")));
  installation.setEverywhere({ CASK_BACKUP_PASSWORD: password });
  await installation.restartInTurn();
}

export async function renewCertificates({ hosts, site }: Installation): Promise<void> {
  const ca = readFileSync(site.authority);
  for (const host of hosts) {
    await host.installCertificate();
    const { serialNumber } = new X509Certificate(host.read("certs/public.crt"));
    await until(`${host.name} serves its new certificate`, async () => {
      const socket = connect({ host: host.name, port: 9000, ca });
      await once(socket, "secureConnect");
      const served = socket.getPeerX509Certificate()?.serialNumber;
      socket.destroy();
      return served === serialNumber;
    });
  }
}

export async function replaceAccessKey(installation: Installation): Promise<void> {
  const { ledger, application } = installation;
  const former = ledger.user;
  const next = await installation.addKey(installation.anyHost(), `${former.name}-next`);
  await application.whileStopped(async () => {
    ledger.user = next;
  });
  await installation.anyHost().type(`cask key remove ${former.name}`);
  ledger.removedKeys.push(former);
}

/** Repeats a command until it prints what the manual says to wait for. It must not report a problem meanwhile. */
async function untilOutput(host: Host, command: string, pattern: RegExp): Promise<void> {
  const deadlineMs = performance.now() + 150_000;
  while (!pattern.test(await host.type(command))) {
    assert(performance.now() < deadlineMs, `${command} does not print ${pattern}`);
    await sleep(2_000);
  }
}
