/** The requests by which `cask restore` compares access with a saved state's, and rolls it back. */

import type { AccessKey } from "../../../core/access-key.ts";
import { CaskError } from "../../../core/errors.ts";
import { etagOf } from "../../../model/metadata/object-version.ts";
import type { AccessRequest } from "../../schemas/backup.ts";
import type { OperatorContext } from "../../serving/context.ts";

/** The access key with which the request was sent, unless that was the cluster secret. */
export type Requester = Pick<AccessKey, "name" | "account"> | null;

export async function restoreAccess(context: OperatorContext, request: AccessRequest, requester: Requester) {
  const { objects, storedKeys, policies, backupSeals } = context;
  switch (request.kind) {
    case "comparePolicies": {
      const [first, second] = request.policies.map((policy) => policies.open(backupSeals.fromBackup(policy)));
      if (first !== second) throw new CaskError("PRECONDITION_FAILED", "the policies differ");
      return;
    }
    case "checkKey":
      storedKeys.secretOfSaved(backupSeals.fromBackup(request.key));
      return;
    case "putPolicy":
      return policies.put(request.policy.name, policies.open(backupSeals.fromBackup(request.policy)));
    case "removePolicy":
      return policies.removeOrRevert(request.name);
    case "putKey":
      assertNotInUse(request.key.name, requester);
      return storedKeys.restore(backupSeals.fromBackup(request.key), { replaces: true });
    case "removeKey":
      assertNotInUse(request.name, requester);
      await storedKeys.remove(request.name);
      return;
    case "setAcl":
      return objects.setAttributes(() => objects.history.findKept(request), { acl: request.acl }, true);
    case "dropAcl": {
      const find = async () => {
        const current = await objects.findLatest(request.bucket, request.name);
        if (etagOf(current) === request.expected) return current;
        throw new CaskError("PRECONDITION_FAILED", "the object was replaced meanwhile");
      };
      return objects.setAttributes(find, { acl: undefined });
    }
  }
}

/** The rest of the restore would be refused, and so would its repetition. */
function assertNotInUse(name: string, requester: Requester): void {
  if (name !== requester?.name && name !== requester?.account?.parent) return;
  throw new CaskError("BAD_REQUEST", "this restore is using the key: repeat it with the root password in CASK_TOKEN");
}
