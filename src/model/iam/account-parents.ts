import type { AccessKey } from "../../core/access-key.ts";
import type { SealedKey } from "./iam-records.ts";

/** Returns the stored parent of a service account. A later user of the same name is not its parent. */
export function parentOf({ account }: Pick<AccessKey, "account">, rows: readonly SealedKey[]): SealedKey | undefined {
  return account && rows.find(({ name, id }) => name === account.parent && id === account.parentId);
}

export function inheriting(key: AccessKey, parent: AccessKey): AccessKey {
  const { right, buckets, grants, only, policies } = parent;
  return { ...key, right, buckets, ...(grants && { grants }), ...(only && { only }), policies };
}
