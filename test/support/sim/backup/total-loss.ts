import assert from "node:assert/strict";
import { isVersion, type Saved } from "../../../../src/cli/backup/lines.ts";
import { messageOf } from "../../../../src/core/errors.ts";
import { accessSettingsOf } from "../../../../src/model/buckets/restrictions.ts";
import { settingsOfPolicy } from "../../../../src/model/iam/policy/bucket-policy.ts";
import { allow, forEverybody, policy } from "../../access/policies.ts";
import type { MeasuredTarget } from "../../backup/memory-target.ts";
import { BackupProcess } from "./backup-process.ts";
import type { Clients } from "./clients.ts";
import { linesOfCluster, valuesIn } from "./judge.ts";
import { Operator } from "./operator.ts";
import { DAY_MS, HOUR_MS, type Node, Site } from "./site.ts";

/** The exports outweigh all other data, including what earlier restores have brought back, so that their deletion is a loss. */
const EXPORTS_COUNT = 3;
const EXPORT_BYTES = 500_000;
/** Gives the new cluster other random ids than any seed of a campaign has. */
const NEW_SEED_OFFSET = 1_000_000;

/**
 * A job empties a bucket, an operator later revokes access and locks a version, and then all disks are lost. Whoever
 * follows cask's advice on a new cluster must get the deleted objects, with the last permissions, locks and keys.
 */
export async function recoverFromTotalLoss(site: Site, clients: Clients, target: MeasuredTarget, seed: number) {
  const runner = new BackupProcess(site, site.first, target);
  const exports = Array.from({ length: EXPORTS_COUNT }, (_, i) => `${i}.csv`);
  for (const name of exports) await clients.put("exports", name, name.padEnd(EXPORT_BYTES));
  await clients.put("locked", "contract");
  await site.ask(site.first, grantAccess);
  await runner.backUp();
  await runner.rounds.run(false);
  const beforeLoss = await linesOfCluster(site);

  for (const name of exports) await clients.remove("exports", name);
  await runner.rounds.run(false);
  if (site.chance(0.5)) await site.skip(DAY_MS + HOUR_MS).then(() => runner.rounds.run(false));
  await site.ask(site.first, revokeAccess);
  await site.cluster.pass(3_000);
  await runner.rounds.run(false);
  const last = await linesOfCluster(site);

  const newSite = await Site.start(seed + NEW_SEED_OFFSET, 1);
  await newSite.skip(site.nowMs - newSite.nowMs + HOUR_MS);
  const terminal = new BackupProcess(newSite, newSite.first, target);
  const refusal = await terminal.rounds.run(true).then(() => assert.fail("a new cluster took the target"), messageOf);
  const statesCount = await new Operator(terminal).restoreAsAdvised(refusal);
  assert(statesCount > 1, "the restore has not noticed the deletion");
  const recovered = await linesOfCluster(newSite);

  assert.deepEqual(accessIn(recovered), accessIn(last), "permissions, locks or keys differ after the recovery");
  const objects = valuesIn(recovered);
  for (const [path, sha256] of valuesIn(beforeLoss.filter(isVersion))) {
    assert.equal(objects.get(path), sha256, `${path} has not come back`);
  }
  site.note("total loss");
}

async function grantAccess({ objects, storedKeys, policies }: Node): Promise<void> {
  await objects.bucketRequests.set("docs", settingsOfPolicy(forEverybody(allow("GetObject", "docs/*")), "docs"));
  await storedKeys.putUser("former-employee", "the first password", false);
  await storedKeys.putUser("employee", "the first password", false);
  await policies.put("temporary", policy(allow("GetObject", "docs/*")));
}

async function revokeAccess({ objects, storedKeys, policies }: Node): Promise<void> {
  await objects.bucketRequests.set("docs", { policy: null, publicPrefixes: [], publicLists: undefined });
  await storedKeys.remove("former-employee");
  await storedKeys.putUser("employee", "the second password", false);
  await policies.remove("temporary");
  const { files } = await objects.history.list("locked", { prefix: "contract", limit: 1, withParts: true });
  await objects.history.change(files[0] ?? assert.fail("the contract is gone"), { kind: "hold", isOn: true });
}

/** Returns who may do what: the access settings of buckets, the access keys, the policies, and the locks of versions. */
function accessIn(lines: readonly Saved[]): Map<string, unknown> {
  const access = new Map<string, unknown>();
  for (const line of lines) {
    if (line.kind === "bucket") access.set(`bucket ${line.bucket}`, accessSettingsOf(line.settings));
    if (line.kind === "policy") access.set(`policy ${line.accessPolicy.name}`, line.accessPolicy.sealed);
    if (line.kind === "accessKey") {
      const { name, sealed, right, buckets, policies, isDisabled } = line.accessKey;
      access.set(`key ${name}`, { sealed, right, buckets, policies, isDisabled });
    }
    if (isVersion(line) && (line.version?.legalHold || line.version?.retention)) {
      const { legalHold, retention } = line.version;
      access.set(`lock of ${line.id}`, { legalHold, retention });
    }
  }
  return access;
}
