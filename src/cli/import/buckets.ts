/** Imports or deletes one bucket. Each function rejects if it leaves the rest of the bucket out. */

import type { AnswerTo } from "../../api/schemas/import.ts";
import { formatCount } from "../../core/format.ts";
import type { BucketSettings } from "../../model/buckets/settings.ts";
import { START_AFRESH, SWITCHED } from "../../model/objects/imports/imported-buckets.ts";
import { OTHER_ACCESS } from "../../model/objects/imports/imported-versions.ts";
import { accessDigestOf } from "../../model/objects/imports/settings.ts";
import { addressRuleNotes } from "../../server/takeover/address-rules.ts";
import type { Provided } from "../../server/takeover/buckets.ts";
import type { CopiedBucket } from "./comparison.ts";
import { askBeforeDeletions, bringDeletions, confirmDeletions, takeStock } from "./deletions.ts";
import { formerSourceOf } from "./identity.ts";
import { Inventory } from "./inventory.ts";
import { ObjectImport } from "./objects.ts";
import { bringDeletion, type Run, SwitchedMeanwhile } from "./run.ts";
import { SettingsImport } from "./settings.ts";
import { readBucket, type SourceBucket } from "./source/settings.ts";

const OUTDATED_KEYS =
  "clients have changed the bucket in cask, where users may have more permissions than in the source";

export async function importBucket(run: Run, name: string): Promise<CopiedBucket> {
  const bucket = await readBucket(run.source, name, providedBy(run), run.problems);
  const { isClaimed, settings: present } = await openBucket(run, bucket);
  for (const note of addressRuleNotes([bucket])) run.print(`Note: ${note}`);
  run.totals.buckets++;

  const inventory = new Inventory();
  try {
    const isSwitched = isClaimed && (await run.switches.includes(name));
    if (!isClaimed) await new ObjectImport(run, bucket, inventory, { kind: "forecast" }).importAll();
    else if (isSwitched) await addNewObjects(run, bucket, present, inventory);
    else await mirror(run, bucket, present, inventory);
    return { ...bucket, isSwitched };
  } catch (error) {
    if (error instanceof SwitchedMeanwhile) await run.switches.note(name);
    throw error;
  } finally {
    inventory.close();
  }
}

/** Claims the bucket in cask, and creates it, unless an earlier run has. */
export async function openBucket(run: Run, bucket: SourceBucket): Promise<AnswerTo<"openBucket">> {
  return run.cask.ask({
    action: "openBucket",
    bucket: bucket.name,
    source: run.source.id,
    formerSource: await formerSourceOf(run, bucket),
    settings: bucket.settings,
    startsAfresh: run.afresh.has(bucket.name),
    isNamed: run.named.includes(bucket.name),
    isDryRun: run.isDryRun,
  });
}

/** Makes a bucket that no client has changed equal to the source's. */
async function mirror(run: Run, bucket: SourceBucket, present: BucketSettings, inventory: Inventory): Promise<void> {
  const { source, cask, isDryRun } = run;
  const { name } = bucket;
  const settings = new SettingsImport(run, bucket, present);
  await settings.beforeObjects();

  const objects = new ObjectImport(run, bucket, inventory, { kind: "mirror" });
  await objects.importAll();
  const { isSwitched } = await takeStock(run, name, inventory);
  if (isSwitched) throw new SwitchedMeanwhile();
  // Also if versions were left out: the others are in cask now, and must not return once a client deletes them.
  if (source.beganMs !== null && !isDryRun)
    await cask.ask({ action: "noteComplete", bucket: name, completeMs: source.beganMs });

  await confirmDeletions(run, bucket, inventory);
  await askBeforeDeletions(run, name, inventory);
  await bringDeletions(run, name, inventory);
  await settings.afterObjects(inventory.isComplete(), objects.publicKey);
}

/** After the switch, an import only adds objects under keys that cask never had, and names all other differences. */
async function addNewObjects(run: Run, bucket: SourceBucket, present: BucketSettings, inventory: Inventory) {
  const { name } = bucket;
  run.print(`Note: the bucket ${name}: ${SWITCHED}. ${START_AFRESH}`);
  new SettingsImport(run, bucket, present).nameDifferences();

  const access = accessDigestOf(bucket.settings);
  let refusal: string | undefined;
  if (bucket.unknown.has("policy") || access !== accessDigestOf(present)) refusal = OTHER_ACCESS;
  else if (run.hasOutdatedKeys) refusal = OUTDATED_KEYS;
  await new ObjectImport(run, bucket, inventory, { kind: "add", access, refusal }).importAll();

  await takeStock(run, name, inventory);
  const surplusCount = inventory.surplusCount();
  if (surplusCount > 0)
    run.problems.add(`the deletion of ${formatCount(surplusCount, "version")} in ${name}`, SWITCHED);
}

/** The source must have confirmed that the bucket does not exist. */
export async function bringBucketDeletion(run: Run, bucket: string): Promise<void> {
  if (await run.switches.includes(bucket))
    throw new Error(`the source has deleted it, but ${SWITCHED}. ${START_AFRESH}`);
  await bringDeletion(run, `the bucket ${bucket}`, async () => {
    await run.cask.ask({ action: "removeBucket", bucket, isDryRun: true });
    const inventory = new Inventory();
    try {
      await takeStock(run, bucket, inventory);
      await askBeforeDeletions(run, bucket, inventory);
      await bringDeletions(run, bucket, inventory);
    } finally {
      inventory.close();
    }
    await run.cask.ask({ action: "removeBucket", bucket, isDryRun: false });
  });
}

export function providedBy({ destination: { masterKeys, webhooks } }: Run): Provided {
  return {
    hasMasterKey: (nameOrId) => (nameOrId === undefined ? masterKeys.length > 0 : masterKeys.includes(nameOrId)),
    webhooks,
  };
}
