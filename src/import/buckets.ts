/** Imports or deletes one bucket. Each function rejects if it leaves the rest of the bucket out. */

import { DEFAULTS } from "../buckets/settings.ts";
import { SETTING_TITLES, type SettingTitle } from "../objects/imports/imported-buckets.ts";
import { addressRuleNotes } from "../takeover/address-rules.ts";
import type { Provided } from "../takeover/buckets.ts";
import { bringDeletions, compareBucket, confirmDeletions } from "./comparison.ts";
import { ignoreRefusal } from "./destination.ts";
import { Inventory } from "./inventory.ts";
import { ObjectImport } from "./objects.ts";
import { bringDeletion, type Run, unlessRefused } from "./run.ts";
import { readBucket, type SourceBucket } from "./source/settings.ts";

const OTHER_POLICY = "its policy in cask may allow more than that in the source";

export async function importBucket(run: Run, name: string): Promise<void> {
  const { source, cask, isDryRun, problems } = run;
  const bucket = await readBucket(source, name, providedBy(run), problems);
  const { settings, unknown } = bucket;
  const { isClaimed, hasPolicy } = await cask.ask({
    action: "openBucket",
    bucket: name,
    source: source.id,
    settings,
    isDryRun,
  });
  if (hasPolicy && unknown.has("policy")) throw new Error(OTHER_POLICY);
  for (const note of addressRuleNotes([bucket])) run.print(`Note: ${note}`);
  run.totals.buckets++;

  // These two follow the objects, which must keep their encryption, and must not expire while their history is partial.
  const isLate = (title: SettingTitle) =>
    (title === "default encryption" && settings.isEncrypted) || (title === "lifecycle rules" && settings.lifecycle);
  const titles = isClaimed ? SETTING_TITLES.filter((title) => !unknown.has(title)) : [];
  // A new policy must not publish what the source has deleted. MinIO's bucket policies bind only anonymous clients,
  // so it is safe to have none meanwhile.
  const defersPolicy = source.isMinio && isClaimed && (await getsNewPolicy(run, bucket));
  const meanwhile = defersPolicy ? withoutPolicy(bucket) : bucket;
  for (const title of titles.filter((each) => !isLate(each))) {
    const isSet = await importSetting(run, meanwhile, title);
    if (!isSet && title === "policy") throw new Error(OTHER_POLICY);
  }

  const inventory = new Inventory();
  try {
    const surplusBefore = run.totals.surplus;
    await new ObjectImport(run, bucket, inventory, isClaimed).importAll();
    if (!isClaimed) return;
    await compareBucket(run, name, inventory);
    // Also if versions were left out: the others are in cask now, and must not return once a client deletes them.
    if (source.beganMs !== null && !isDryRun)
      await cask.ask({ action: "noteComplete", bucket: name, completeMs: source.beganMs });
    for (const title of titles.filter(isLate)) await importSetting(run, bucket, title);
    await confirmDeletions(run, bucket, inventory);
    const problemsBefore = problems.count;
    await bringDeletions(run, name, inventory);
    if (!defersPolicy) return;
    const lacksDeletions = run.totals.surplus > surplusBefore || problems.count > problemsBefore;
    if (lacksDeletions)
      problems.add(`the policy of the bucket ${name}`, "it could publish what the source has deleted");
    else await importSetting(run, bucket, "policy");
  } finally {
    inventory.close();
  }
}

/** The source must have confirmed that the bucket does not exist. */
export async function bringBucketDeletion(run: Run, bucket: string): Promise<void> {
  await bringDeletion(run, `the bucket ${bucket}`, async () => {
    await run.cask.ask({ action: "removeBucket", bucket, isDryRun: true });
    const inventory = new Inventory();
    try {
      await compareBucket(run, bucket, inventory);
      await bringDeletions(run, bucket, inventory);
    } finally {
      inventory.close();
    }
    await run.cask.ask({ action: "removeBucket", bucket, isDryRun: false });
  });
}

/** Resolves with false if cask keeps another value. */
function importSetting(run: Run, { name, settings }: SourceBucket, title: SettingTitle): Promise<boolean> {
  const { cask, isDryRun, totals } = run;
  return unlessRefused(run, `the ${title} of the bucket ${name}`, async () => {
    const { isChanged } = await cask.ask({ action: "setBucket", bucket: name, title, settings, isDryRun });
    if (isChanged) totals.settings++;
  });
}

/** Resolves with false if cask refuses the policy, which `importSetting` then reports. */
async function getsNewPolicy({ cask }: Run, { name, settings }: SourceBucket): Promise<boolean> {
  if (settings.policy === null) return false;
  const request = { action: "setBucket", bucket: name, title: "policy", settings, isDryRun: true } as const;
  const answer = await cask.ask(request).catch(ignoreRefusal);
  return answer?.isChanged === true;
}

function withoutPolicy(bucket: SourceBucket): SourceBucket {
  const { policy, publicPrefixes, publicLists } = DEFAULTS;
  return { ...bucket, settings: { ...bucket.settings, policy, publicPrefixes, publicLists } };
}

function providedBy({ destination: { masterKeys, webhooks } }: Run): Provided {
  return {
    hasMasterKey: (nameOrId) => (nameOrId === undefined ? masterKeys.length > 0 : masterKeys.includes(nameOrId)),
    webhooks,
  };
}
