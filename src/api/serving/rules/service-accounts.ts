import { administersAll } from "../../../core/access-key.ts";
import { CaskError } from "../../../core/errors.ts";
import { NoSuchAccessKey, type StoredKeys } from "../../../model/iam/stored-keys.ts";

/** A service account has no permissions of its own. */
export const ACCOUNT_KEY = { right: "read", buckets: [], isUser: true } as const;

/** Returns the `parentId` of a new service account. Rejects with BAD_REQUEST if the access key can't have one. */
export async function parentIdOf(storedKeys: StoredKeys, parent: string): Promise<string> {
  const row = await storedKeys.currentNamed(parent);
  const configured = storedKeys.configuredKey(parent);
  // Such a key has no identity, so its name may get greater permissions for somebody else.
  if (configured && !administersAll(configured))
    throw new CaskError(
      "BAD_REQUEST",
      `${parent} is in CASK_ACCESS_KEYS, where only admin keys can have service accounts`,
    );
  if (configured) return "";
  if (!row || row.account || row.isCorrupt) throw new NoSuchAccessKey(parent);
  return row.id;
}
