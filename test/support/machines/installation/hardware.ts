/** The procedures that add, replace and remove drives and machines. */
import assert from "node:assert/strict";
import { pick } from "../traffic.ts";
import type { Installation } from "./installation.ts";
import { OUTSIDE_ADDRESS } from "./site.ts";

export async function grow(installation: Installation): Promise<void> {
  const { first, life, site } = installation;
  first.set({ CASK_REPLICATION: undefined });
  if (life.baseUrl !== "overlooked") first.set({ CASK_BASE_URL: undefined });
  const added = [await installation.newHost(1), await installation.newHost(1)];
  installation.hosts = [first, ...added];
  installation.writeLine();
  await first.service.restart();
  for (const { service } of added) service.start();
  for (const host of added) {
    await installation.untilStarted(host);
    const { node } = await installation.requests.status(host);
    assert.equal(node.base_url, host.consoleUrl, `${host.name} takes itself for ${node.base_url}`);
    await installation.wait(host);
  }
  if (added.some(({ service }) => /CASK_BASE_URL is ignored.*remove that setting on each/.test(service.log))) {
    installation.setEverywhere({ CASK_BASE_URL: undefined });
    await first.service.restart();
    await installation.wait(first);
  }
  site.setName("s3.example.com", OUTSIDE_ADDRESS); // the load balancer
}

export async function addDrive(installation: Installation): Promise<void> {
  const host = installation.anyHost();
  host.addDrive();
  if (installation.hosts.length > 1) installation.writeLine();
  else installation.writeFolders(host);
  await host.service.restart();
  await installation.wait(host);
}

export async function replaceDrive(installation: Installation): Promise<void> {
  const section = installation.section("docs/clusters.md#Replace a drive");
  const host = installation.anyHost();
  await host.type(section.command("cask wait"));
  await host.service.stop();
  host.replaceDrive(pick(installation.random, host.drives));
  host.service.start();
  await installation.wait(host);
  await host.type(section.command("cask lost"));
}

/** Gives a machine another name and address. */
export async function rename(installation: Installation): Promise<void> {
  const host = installation.anyHost();
  await installation.wait(host);
  await host.service.stop();
  host.moveTo(installation.nextHostNumber());
  await host.installCertificate();
  installation.writeLine();
  host.service.start();
  await installation.wait(host);
}

/** Adds a fourth machine, and retires one of the others. */
export async function retire(installation: Installation): Promise<void> {
  const old = installation.anyHost();
  const added = await installation.newHost(1);
  installation.hosts = [...installation.hosts, added];
  installation.writeLine();
  added.service.start();
  await installation.wait(added);
  const command = installation.section("docs/clusters.md#Retire a machine").command("cask retire");
  await added.type(command.replace("host3", old.name));
  await old.service.stop();
  installation.hosts = installation.hosts.filter((host) => host !== old);
  installation.writeLine();
  await installation.wait(added);
}

export function shrink(installation: Installation): Promise<void> {
  const section = installation.section("docs/clusters.md#Shrink to one server");
  const last = installation.anyHost();
  const others = installation.hosts.filter((host) => host !== last);
  return installation.application.whileStopped(async () => {
    await last.type(section.command("cask wait"));
    assert.match(await last.type(section.command("cask status")), /Healthy/);
    await installation.stopAll(others);
    installation.hosts = [last];
    for (const { name } of others) await last.type(section.command("cask retire").replace("host2", name));
    installation.writeFolders(last);
    await last.service.restart();
    await installation.wait(last);
  });
}
