/** Imports MinIO's policies, users and service accounts. */

import type { AccessKey } from "../core/access-key.ts";
import { messageOf } from "../core/errors.ts";
import type { RequestOf } from "../protocol/import.ts";
import { addressRuleNotes } from "../takeover/address-rules.ts";
import { translateIam } from "../takeover/iam.ts";
import { ignoreRefusal } from "./destination.ts";
import { bringDeletion, type Run, unlessRefused } from "./run.ts";
import { hasStatus } from "./source/connection.ts";
import { type IamExport, readIamExport } from "./source/iam.ts";

export async function importUsers(run: Run): Promise<void> {
  const { source, destination, problems } = run;
  let exported: IamExport;
  try {
    exported = await readIamExport(source.connection);
  } catch (error) {
    const advice = hasStatus(error, 403) ? ". Use MinIO's root credentials" : "";
    return problems.add("all users, service accounts and policies", messageOf(error) + advice);
  }
  const { files } = exported;
  const iam = await translateIam(files, destination.configuredKeys, problems);
  for (const note of [...iam.notes, ...addressRuleNotes([], iam)]) run.print(`Note: ${note}`);
  if (iam.keys.length > 0 && destination.bucketCount > destination.imported.buckets.length)
    run.print("Note: imported policies also apply to the buckets that cask had before, if their resources match");

  const storedPolicies = new Set<string>();
  for (const name of new Set([...files.policies.keys(), ...iam.policies.keys()])) {
    const document = iam.policies.get(name);
    if (document === undefined) {
      problems.add(`the policy ${name}`, "cask can't translate it");
      continue;
    }
    const isStored = await unlessRefused(run, `the policy ${name}`, () => setPolicy(run, name, document));
    if (isStored) storedPolicies.add(name);
  }

  const storedKeys = new Set(destination.configuredKeys.map(({ name }) => name));
  const unchangedKeys = new Set<string>();
  for (const key of iam.keys) {
    const subject = `the ${key.account ? "service account" : "user"} ${key.name}`;
    const missing = missingFor(key, storedPolicies, storedKeys);
    if (missing === undefined) {
      const isStored = await unlessRefused(run, subject, () => setKey(run, key.name, fieldsOf(key)));
      if (isStored) storedKeys.add(key.name);
    } else if (await isUnchanged(run, key)) {
      // An earlier run has imported the key exactly as it is now, so it may stay.
      unchangedKeys.add(key.name);
    } else {
      problems.add(subject, `its ${missing} is left out`);
    }
  }

  await retireOutdated(run, exported, new Set([...storedKeys, ...unchangedKeys]));
}

/** Of what earlier runs have imported, removes what the source has deleted, and disables keys that could not be updated. */
async function retireOutdated(
  run: Run,
  { files, policyNames }: IamExport,
  currentKeys: ReadonlySet<string>,
): Promise<void> {
  const { destination } = run;
  for (const name of destination.imported.keys) {
    if (!files.users.has(name) && !files.accounts.has(name))
      await bringDeletion(run, `the access key ${name}`, () => setKey(run, name, "removed"));
    else if (!currentKeys.has(name)) await disable(run, name);
  }
  for (const name of destination.imported.policies) {
    if (!policyNames.has(name)) await bringDeletion(run, `the policy ${name}`, () => setPolicy(run, name, null));
  }
}

/**
 * Names a policy or parent of the key that this run has not stored. The key must then be left out, because cask may have
 * another one with the same name, which could allow more.
 */
function missingFor(key: AccessKey, policies: ReadonlySet<string>, keys: ReadonlySet<string>): string | undefined {
  if (key.account) return keys.has(key.account.parent) ? undefined : `parent ${key.account.parent}`;
  const policy = key.policies?.find((name) => !policies.has(name));
  return policy && `policy ${policy}`;
}

async function isUnchanged({ cask, source }: Run, key: AccessKey): Promise<boolean> {
  const request = { action: "setKey", source: source.id, name: key.name, key: fieldsOf(key), isDryRun: true } as const;
  const answer = await cask.ask(request).catch(ignoreRefusal);
  return answer?.isChanged === false;
}

/** A key that can't be updated must not keep the permissions of an earlier run, unless a client has taken it over. */
async function disable(run: Run, name: string): Promise<void> {
  const isChanged = await setKey(run, name, "disabled").catch(ignoreRefusal);
  if (isChanged) run.print(`Note: the access key ${name} gets disabled, because its permissions can't be updated`);
}

function fieldsOf({ secret, endsMs, isDisabled, policies, account }: AccessKey) {
  return { secret, endsMs, isDisabled, policies, account };
}

async function setKey(
  { cask, source, isDryRun, totals }: Run,
  name: string,
  key: RequestOf<"setKey">["key"],
): Promise<boolean> {
  const { isChanged } = await cask.ask({ action: "setKey", source: source.id, name, key, isDryRun });
  if (isChanged && key !== "removed") totals.settings++;
  return isChanged;
}

async function setPolicy(
  { cask, source, isDryRun, totals }: Run,
  name: string,
  document: string | null,
): Promise<void> {
  const { isChanged } = await cask.ask({ action: "setPolicy", source: source.id, name, document, isDryRun });
  if (isChanged && document !== null) totals.settings++;
}
