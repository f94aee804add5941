/** Imports MinIO's policies, users and service accounts. */

import { LOOKUP_MAX_COUNT, type RequestOf } from "../../api/schemas/import.ts";
import type { AccessKey } from "../../core/access-key.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { addressRuleNotes } from "../../server/takeover/address-rules.ts";
import { translateIam } from "../../server/takeover/iam.ts";
import { ignoreRefusal } from "./destination.ts";
import { bringDeletion, type Run, unlessRefused } from "./run.ts";
import { hasStatus } from "./source/connection.ts";
import { type IamExport, readIamExport } from "./source/iam.ts";

const SWITCHED =
  "clients have changed a bucket of this source in cask, so existing users and policies stay as they are. To undo that, delete the changed buckets in cask, and import them by name";

/** Resolves with the access keys that have the same permissions in cask as in the source now. */
export async function importUsers(run: Run): Promise<ReadonlySet<string>> {
  const { source, destination, problems } = run;
  let exported: IamExport;
  try {
    exported = await readIamExport(source.connection);
  } catch (error) {
    const advice = hasStatus(error, 403) ? ". Use MinIO's root credentials" : "";
    problems.add("all users, service accounts and policies", messageOf(error) + advice);
    return new Set();
  }
  const { files } = exported;
  for (const [name, error] of exported.unreadableAccounts) problems.add(`the service account ${name}`, error);
  const unnoted = keyNamesIn(exported);
  while (unnoted.length > 0 && !run.isDryRun)
    await run.cask.ask({ action: "noteKeys", source: source.id, names: unnoted.splice(0, LOOKUP_MAX_COUNT) });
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
  return storedKeys;
}

/**
 * Of what earlier runs have imported, removes what the source has deleted, and disables keys that could not be updated.
 */
async function retireOutdated(run: Run, exported: IamExport, currentKeys: ReadonlySet<string>): Promise<void> {
  const { destination } = run;
  const keyNames = new Set(keyNamesIn(exported));
  for (const name of destination.imported.keys.filter((each) => !currentKeys.has(each))) {
    const isRemoved = !keyNames.has(name);
    if (isRemoved && (await bringRemoval(run, `the access key ${name}`, () => setKey(run, name, "removed")))) continue;
    // A removal is refused while the key has service accounts that were created in cask.
    if (!isRemoved || run.deletes) await disable(run, name);
  }
  for (const name of destination.sharedKeys.filter((each) => !keyNames.has(each)))
    run.problems.add(`the deletion of the access key ${name}`, "it was created in cask, so remove it there yourself");
  for (const name of destination.imported.policies) {
    if (!exported.policyNames.has(name))
      await bringRemoval(run, `the policy ${name}`, () => setPolicy(run, name, null));
  }
}

function keyNamesIn({ files, unreadableAccounts }: IamExport): string[] {
  return [...files.users.keys(), ...files.accounts.keys(), ...unreadableAccounts.keys()];
}

/** Resolves with whether the subject is removed, or would be. */
async function bringRemoval(run: Run, subject: string, remove: () => Promise<unknown>): Promise<boolean> {
  if (!(await run.switches.includesAny())) return bringDeletion(run, subject, remove);
  run.problems.add(`the deletion of ${subject}`, SWITCHED);
  return false;
}

/**
 * Names a policy or parent of the key that this run has not stored. The key must then be left out, because cask may
 * have another one with the same name, which could allow more.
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

async function setKey(run: Run, name: string, key: RequestOf<"setKey">["key"]): Promise<boolean> {
  const { source, destination, isDryRun, totals } = run;
  const request = { action: "setKey", source: source.id, name, key, isDryRun } as const;
  const isChanged = await send(run, request, destination.imported.keys.includes(name));
  if (isChanged && key !== "removed") totals.settings++;
  return isChanged;
}

async function setPolicy(run: Run, name: string, document: string | null): Promise<void> {
  const { source, destination, isDryRun, totals } = run;
  const request = { action: "setPolicy", source: source.id, name, document, isDryRun } as const;
  const isChanged = await send(run, request, destination.imported.policies.includes(name));
  if (isChanged && document !== null) totals.settings++;
}

/** Resolves with whether cask had something else. After the first switch, it refuses to change what `exists` there. */
async function send(run: Run, request: RequestOf<"setKey" | "setPolicy">, exists: boolean): Promise<boolean> {
  const { cask, switches } = run;
  const wouldChange = exists && (await cask.ask({ ...request, isDryRun: true })).isChanged;
  if (wouldChange && (await switches.includesAny())) throw new CaskError("PRECONDITION_FAILED", SWITCHED);
  return (await cask.ask(request)).isChanged;
}
