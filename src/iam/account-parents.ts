import { type AccessKey, administersAll, type ServiceAccount } from "../core/access-key.ts";
import type { SealedKey } from "./iam-records.ts";

/** Returns the stored parent of a service account. A later user of the same name is not its parent. */
export function parentOf({ account }: Pick<AccessKey, "account">, rows: readonly SealedKey[]): SealedKey | undefined {
  return account && rows.find(({ name, id }) => name === account.parent && id === account.parentId);
}

/**
 * Gives each service account among the usable `keys` its parent's permissions, or drops it if the parent is unusable.
 */
export function withParents(
  keys: readonly AccessKey[],
  rows: ReadonlyMap<string, SealedKey>,
  configured: readonly AccessKey[],
): AccessKey[] {
  let byName: ReadonlyMap<string, AccessKey> | undefined;
  const storedParent = ({ parent, parentId }: ServiceAccount) => {
    byName ??= new Map(keys.map((key) => [key.name, key]));
    return rows.get(parent)?.id === parentId ? byName.get(parent) : undefined;
  };
  const administrators = configured.filter(administersAll);
  return keys.flatMap((key) => {
    const { account } = key;
    if (!account) return key;
    const parent =
      account.parentId === "" ? administrators.find(({ name }) => name === account.parent) : storedParent(account);
    if (!parent || parent.account) return [];
    return inheriting(key, parent);
  });
}

export function inheriting(key: AccessKey, parent: AccessKey): AccessKey {
  const { right, buckets, grants, policies } = parent;
  return { ...key, right, buckets, ...(grants && { grants }), policies };
}
