/** The procedures that start from a copy: a VM snapshot, cloned drives, or the backup. */
import assert from "node:assert/strict";
import { until } from "../../processes/processes.ts";
import { Comparison } from "./comparison.ts";
import type { Host } from "./host.ts";
import { type Installation, newSecret } from "./installation.ts";
import { withSettings } from "./secrets.ts";

export async function takeSnapshot(installation: Installation): Promise<void> {
  const { site } = installation;
  const host = installation.anyHost();
  const folder = `${site.folder}/snapshot`;
  host.service.whileFrozen(() => site.run(`cp -a ${host.folder}/mnt ${folder}`));
  installation.snapshot = { host, folder };
}

/** Only the drives go back, because the manual says to give the machine the present settings first. */
export async function returnFromSnapshot(installation: Installation): Promise<void> {
  assert(installation.snapshot, "take-snapshot must come first");
  const { host, folder } = installation.snapshot;
  const { service } = host;
  await installation.wait(host);
  await service.powerOff();
  for (const drive of host.drives) host.replaceDrive(drive);
  installation.site.run(`cp -a ${folder}/. ${host.folder}/mnt/`);
  service.start();
  const advisedEntry = () => /add (lost:\S+) instead/.exec(service.log)?.[1];
  const hasSettled = async () => Boolean(advisedEntry() || (await installation.requests.status(host)));
  await until(`${host.name} starts, or says what it needs`, hasSettled);
  const keys = host.read("keys");
  if (advisedEntry()) {
    host.write("keys", `${keys}${advisedEntry()}\n`);
    await service.restart();
  }
  await installation.wait(host);
  host.write("keys", keys);
  service.reload();
  // The machine must not depend on the entry any more.
  await service.restart();
  await installation.wait(host);
}

/** Staging must have production's data, and what happens there must not reach production, which the next audit shows. */
export async function cloneForStaging(installation: Installation): Promise<void> {
  const { site, hosts, ledger, requests } = installation;
  const clones: Host[] = [];
  for (const { drives } of hosts) clones.push(await installation.newHost(drives.length));
  const [staging] = clones as [Host];
  const secrets = {
    MINIO_ROOT_PASSWORD: newSecret(),
    ...(staging.settings["CASK_CLUSTER_SECRET"] && { CASK_CLUSTER_SECRET: newSecret() }),
  };
  for (const clone of clones) clone.set({ ...secrets, CASK_BACKUP: undefined, CASK_WEBHOOKS: undefined });
  if (clones.length > 1) installation.writeLine(clones);
  else installation.writeFolders(staging, staging.name);

  await installation.stopAll();
  for (const [i, clone] of clones.entries()) site.run(`cp -a ${hosts[i]?.folder}/mnt/. ${clone.folder}/mnt/`);
  await installation.startAll();
  await installation.startAll(clones);

  const status = await staging.type("cask status");
  for (const { consoleUrl } of hosts) assert(!status.includes(consoleUrl), `staging knows ${consoleUrl}`);
  const remove = installation.section("docs/staging.md#4. Replace the access keys").command("cask key remove");
  await staging.type(remove.replace("NAME", ledger.user.name));
  const user = await installation.addKey(staging, ledger.user.name);
  const comparison = new Comparison(ledger, requests, staging);
  await comparison.compareObjects();
  await comparison.comparePermissions(user, [...ledger.removedKeys, ledger.user, installation.first.root]);
  const deleted = await requests.s3WithRetries(staging, staging.root, { method: "DELETE", path: "/public/index" });
  assert.equal(deleted.status, 204);
  await installation.stopAll(clones);
}

/** All machines are lost at a moment when the backup has everything, and new ones restore it. */
export function loseSite(installation: Installation): Promise<void> {
  const section = installation.section("docs/backup.md#Recover from the loss of all disks");
  return installation.application.whileStopped(async () => {
    await installation.untilSaved();
    await Promise.all(installation.hosts.map(({ service }) => service.powerOff()));
    const replacements: Host[] = [];
    for (const { drives } of installation.hosts) replacements.push(await installation.newHost(drives.length));
    installation.hosts = replacements;
    const { first } = installation;
    if (replacements.length > 1) installation.writeLine();
    else installation.writeFolders(first);
    await installation.startAll();
    await first.type(withSettings(section.command("cask restore")));
    await first.type(section.command("cask key list"));
    await first.type(withSettings(section.command("cask backup")));
  });
}
