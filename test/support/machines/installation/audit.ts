import assert from "node:assert/strict";
import { until } from "../../processes/processes.ts";
import { Comparison } from "./comparison.ts";
import type { Host } from "./host.ts";
import type { Installation } from "./installation.ts";

/** Checks everything that must hold between two procedures. `delivered` has the events that the webhook has got. */
export async function audit(installation: Installation, delivered: ReadonlySet<string>): Promise<void> {
  const { hosts, ledger, requests, application } = installation;
  for (const { name, service } of hosts) assert(service.isRunning, `${name} has ended:\n${service.log.slice(-1_000)}`);
  for (const host of hosts) await untilHealthy(installation, host);

  const uploadCount = ledger.uploads.size;
  const thorough = installation.anyHost();
  for (const host of hosts) {
    const comparison = new Comparison(ledger, requests, host);
    await comparison.compareObjects();
    await comparison.compareUploads({ downloadsAll: host === thorough });
    await comparison.comparePermissions(ledger.user, ledger.removedKeys);
  }
  await until("the application can upload", async () => ledger.uploads.size > uploadCount);
  assert.deepEqual(application.violations, []);

  await ledger.doBusiness(() => installation.anyHost());
  const expected = [...ledger.events];
  const areDelivered = async () => {
    const missing = expected.filter((event) => !delivered.has(event));
    assert.deepEqual(missing, []);
    return true;
  };
  await Promise.all([until("the webhook has all events", areDelivered, 120_000), installation.untilSaved()]);
}

/** "Healthy" means that no node has a warning. Each drive must be a member, under its machine's name, and nothing else. */
async function untilHealthy({ hosts, requests }: Installation, host: Host): Promise<void> {
  const isHealthy = async () => {
    const { node, members, notices } = await requests.status(host);
    // The previous release warns a single server with several drives that they share a zone.
    const isExcused = host.release === "previous" && notices.every(({ code }) => code === "few_zones");
    const texts = notices.map(({ text }) => text).join("\n");
    assert(isExcused || notices.some(({ code }) => code === "healthy"), texts);
    const zones = [node, ...members].map(({ zone }) => zone);
    const expected = hosts.flatMap(({ name, drives }) => drives.map(() => name));
    if (hosts.length > 1) assert.deepEqual(zones.toSorted(), expected.toSorted());
    else assert.equal(zones.length, expected.length);
    return true;
  };
  await until(`the status of ${host.name} says "Healthy"`, isHealthy, 120_000);
}
