import { type AccessKey, ANONYMOUS } from "../../../core/access-key.ts";
import { GRANTED_RIGHTS, type Grant, grantsOf, type Purpose, placeOf } from "../../../core/grants.ts";
import { ACTIONS, type Action, groupOf } from "./actions.ts";
import type { Statement } from "./evaluate.ts";
import { Pattern } from "./pattern.ts";

/** The actions of the `add` permission. Clients such as rclone try to create the bucket before they upload. */
const ADDING = new Set<Action>([
  "s3:PutObject",
  "s3:PutObjectAcl",
  "s3:PutObjectRetention",
  "s3:PutObjectLegalHold",
  "s3:CreateBucket",
]);

/** All that a key for blobs or metrics can do, if its right is high enough. */
const OF_PURPOSE: Readonly<Record<Purpose, readonly Action[]>> = {
  blobs: ["cask:ReadBlob", "cask:WriteBlob"],
  metrics: ["cask:ReadMetrics"],
};

/** The actions that reveal the cluster, which `anonymous` never has. */
const INSPECTING: readonly Action[] = ["cask:Inspect", "cask:ReadMetrics"];

/** The response lists only the buckets in which the caller may read something. */
export const LIST_BUCKETS: Statement = {
  label: "the permission of each access key to list its buckets",
  actions: new Set(["s3:ListAllMyBuckets"]),
  resources: [Pattern.prefix("")],
};

/** Compiles an access key's permissions and prefixes into statements. */
export function statementsOfPermissions(key: AccessKey, cacheSpaces: readonly string[]): Statement[] {
  if (key.only) return [statementOfPurpose(key, key.only)];
  const isAnonymous = key.name === ANONYMOUS;
  const statements = grantsOf(key).flatMap((grant): Statement[] => {
    const { bucket, prefix, right } = grant;
    // Outside contributors hold access keys for build cache spaces, and must not be able to lift their limits.
    const fixedBuckets = key.buckets !== null && right !== "admin" ? cacheSpaces : undefined;
    const actions = new Set(ACTIONS.filter((action) => includes(grant, action)));
    if (isAnonymous) for (const action of INSPECTING) actions.delete(action);
    const resources = bucket === null ? [Pattern.prefix("")] : [Pattern.prefix(`${bucket}/`), Pattern.exact(bucket)];
    const statement = {
      label: `the ${right} permission of ${key.name} in ${placeOf(grant)}`,
      actions,
      resources,
      prefix,
      fixedBuckets,
    };
    return right === "add" ? [statement, { ...statement, actions: ADDING, onlyAdds: true }] : [statement];
  });
  return isAnonymous ? statements : [...statements, LIST_BUCKETS];
}

function statementOfPurpose({ name, right }: AccessKey, purpose: Purpose): Statement {
  const grant = { bucket: null, prefix: "", right };
  return {
    label: `the ${right} permission of ${name} for ${purpose}`,
    actions: new Set(OF_PURPOSE[purpose].filter((action) => includes(grant, action))),
    resources: [Pattern.prefix("")],
  };
}

function includes(grant: Grant, action: Action): boolean {
  const { right, on } = groupOf(action);
  const needed = right === "configure" ? "write" : right;
  return (
    GRANTED_RIGHTS.indexOf(grant.right) >= GRANTED_RIGHTS.indexOf(needed) && (on !== "bucket" || grant.prefix === "")
  );
}
