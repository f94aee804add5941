import { type AccessKey, administersAll } from "../core/access-key.ts";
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
  rows: readonly SealedKey[],
  configured: readonly AccessKey[],
): AccessKey[] {
  return keys.flatMap((key) => {
    const { account } = key;
    if (!account) return key;
    let candidates: readonly AccessKey[] = [];
    if (account.parentId === "") candidates = configured.filter(administersAll);
    else if (parentOf(key, rows)) candidates = keys;
    const parent = candidates.find(({ name }) => name === account.parent);
    if (!parent || parent.account) return [];
    return inheriting(key, parent);
  });
}

export function inheriting(key: AccessKey, parent: AccessKey): AccessKey {
  const { right, buckets, grants, policies } = parent;
  return { ...key, right, buckets, ...(grants && { grants }), policies };
}
