/**
 * Adds, changes and removes the policies and access keys of an import. Each step resolves with whether it was needed.
 */

import type { StoredKey } from "../../../../model/iam/iam-records.ts";
import type { NewKey } from "../../../../model/iam/key-validation.ts";
import { unmarked } from "../../../../model/iam/policy/minio.ts";
import { BUILT_IN } from "../../../../model/iam/stored-policies.ts";
import { digestOf, refused, type Subject } from "../../../../model/objects/imports/ledger.ts";
import { meaningOfPolicy } from "../../../../model/objects/imports/settings.ts";
import type { ImportedKey, RequestOf } from "../../../schemas/import.ts";
import type { OperatorContext } from "../../../serving/context.ts";

export const KEY_ENTRIES = "keys/";
export const POLICY_ENTRIES = "policies/";

type Context = Pick<OperatorContext, "objects" | "storedKeys" | "policies">;
type Change = Pick<Subject, "isAsWanted" | "check" | "change">;

export async function setPolicy(context: Context, request: RequestOf<"setPolicy">): Promise<boolean> {
  const { objects, storedKeys, policies } = context;
  const { source, name, document, isDryRun } = request;
  const keys = await storedKeys.current();
  const documents = await policies.list();
  const state = () => storedKeys.policyTexts.get(name) ?? null;

  // A stored policy would replace the built-in one for the access keys that have it already.
  const isBuiltInUse = state() === null && BUILT_IN.has(name) && keys.some((key) => key.policies?.includes(name));
  if (isBuiltInUse && document !== null) {
    if (digestOf(unmarked(document)) === digestOf(unmarked(documents.get(name) as string))) return false;
    throw refused("access keys in cask use the built-in policy with this name");
  }
  const isAsWanted = () => digestOf(meaningOfPolicy(state())) === digestOf(meaningOfPolicy(document));
  if (document !== null && isAsWanted() && !isDryRun)
    await objects.importLedger.noteOwn({ name: POLICY_ENTRIES + name, state });
  const change = () => (document === null ? policies.remove(name) : policies.put(name, document));
  return objects.importLedger.reconcile({ name: POLICY_ENTRIES + name, source, state, isAsWanted, change }, isDryRun);
}

export async function setKey(context: Context, { source, name, key, isDryRun }: RequestOf<"setKey">): Promise<boolean> {
  const { objects, storedKeys } = context;
  const rows = await storedKeys.current();
  storedKeys.assertIntact(name);
  const former = rows.find((row) => row.name === name);
  const state = async () => stateOf(await storedKeys.currentNamed(name));
  const reconcile = (change: Change) =>
    objects.importLedger.reconcile({ name: KEY_ENTRIES + name, source, state, ...change }, isDryRun);
  const remove = () => {
    const account = rows.find((row) => row.account?.parent === name);
    if (account) throw refused(`it still has the service account ${account.name} in cask`);
    return storedKeys.remove(name);
  };

  if (key === "removed") return reconcile({ isAsWanted: () => !former, change: remove });
  if (key === "disabled") {
    const isAsWanted = () => !former || former.isDisabled === true;
    return reconcile({ isAsWanted, change: () => storedKeys.setDisabled(name, true) });
  }
  const wanted = newKeyOf(name, key, rows);
  return reconcile({
    isAsWanted: () =>
      former !== undefined &&
      storedKeys.open(former)?.secret === key.secret &&
      digestOf(permissionsOf(former)) === digestOf(permissionsOf(wanted)),
    check() {
      if (storedKeys.missingSetting) throw refused(`to add keys, set ${storedKeys.missingSetting} on all nodes`);
    },
    async change() {
      if (former && former.account?.parent === key.account?.parent) return update(context, former, wanted, key.secret);
      if (former) await remove();
      await storedKeys.add(wanted, key.secret);
    },
  });
}

/**
 * Remembers which of the source's access keys cask has by itself, so that no import brings them back after their
 * removal.
 */
export async function noteKeys(
  { objects, storedKeys }: Context,
  { source, names }: RequestOf<"noteKeys">,
): Promise<void> {
  for (const row of await storedKeys.current()) {
    if (!names.includes(row.name)) continue;
    await objects.importLedger.noteOwn({ name: KEY_ENTRIES + row.name, state: () => stateOf(row) }, source);
  }
}

/** A new secret changes `revokedMs`. A digest of the secret itself would help to guess it. */
function stateOf(row: StoredKey | undefined): object | null {
  return row ? { ...permissionsOf(row), id: row.id, revokedMs: row.revokedMs } : null;
}

function newKeyOf(name: string, key: ImportedKey, rows: readonly StoredKey[]): NewKey {
  const { endsMs, isDisabled, policies, account } = key;
  const parentId = rows.find((row) => row.name === account?.parent)?.id ?? "";
  return {
    name,
    right: "read",
    buckets: [],
    isUser: true,
    ...(endsMs !== undefined && { endsMs }),
    ...(isDisabled && { isDisabled }),
    ...(policies && { policies }),
    ...(account && { account: { ...account, parentId } }),
  };
}

function permissionsOf({ right, buckets, grants, only, endsMs, isDisabled, policies = [], account }: NewKey): object {
  return { right, buckets, grants, only, endsMs, isDisabled, account, policies: policies.toSorted() };
}

/** The key is disabled first and enabled last, and its former secret never has the new permissions. */
async function update({ storedKeys, policies }: Context, former: StoredKey, wanted: NewKey, secret: string) {
  const { name, endsMs, isDisabled, account } = wanted;
  if (isDisabled && !former.isDisabled) await storedKeys.setDisabled(name, true);
  const newSecret = storedKeys.open(former)?.secret === secret ? undefined : secret;
  const limits = { policy: account?.policy, label: account?.label, description: account?.description };
  await storedKeys.change(() => storedKeys.update(former, { endsMs, account: limits }, newSecret));
  if (!account) await policies.attach(name, wanted.policies ?? [], "only");
  if (!isDisabled && former.isDisabled) await storedKeys.setDisabled(name, false);
}
