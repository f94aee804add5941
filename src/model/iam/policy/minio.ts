/** What a policy means on MinIO, where that differs from IAM. */

import { type Action, groupOf, withVersion } from "./actions.ts";
import type { Statement } from "./evaluate.ts";
import type { Pattern } from "./pattern.ts";
import { denialsIn, isCovered, type StatementJson, statementsIn } from "./statement-json.ts";

/**
 * The `Id` of a stored policy that has MinIO's meaning. The statements stay as they were sent, so clients read back
 * what they wrote.
 */
export const MINIO_ID = "cask:written-for-minio";

const ALSO_ALLOWS: Partial<Record<Action, Action>> = { "s3:ListBucket": "s3:ListBucketVersions" };

/** Gives a policy `MINIO_ID`. `text` must be a JSON object. */
export function markedForMinio(text: string): string {
  const { Id, ...fields } = JSON.parse(text);
  return JSON.stringify({ Id: MINIO_ID, ...(Id !== MINIO_ID && { ID: Id }), ...fields });
}

export function isMarked(text: string | null): boolean {
  return JSON.parse(text ?? "{}").Id === MINIO_ID;
}

/**
 * Returns what to store for a changed bucket policy. Clients write all statements back to change one, so those from
 * MinIO keep their meaning. A new Deny must bind everybody, and then all do.
 */
export function withMeaningOf(former: string | null, text: string): string {
  if (!isMarked(former)) return text;
  const known = denialsIn(former);
  const isKnown = (denial: StatementJson) =>
    known.some((each) => isCovered(denial, [each]) && isCovered(each, [denial]));
  return denialsIn(text).every(isKnown) ? asBucketPolicyOfMinio(text) : text;
}

/** Marks a bucket policy only if that changes its meaning. */
export function asBucketPolicyOfMinio(text: string): string {
  return statementsIn(text).some(({ Effect, Condition }) => Effect === "Deny" || Condition)
    ? markedForMinio(text)
    : text;
}

/** Returns a stored policy as its author sent it. */
export function unmarked(text: string): Record<string, unknown> {
  const { Id, ...fields } = JSON.parse(text);
  return Id === MINIO_ID || Id === undefined ? fields : { Id, ...fields };
}

/** On MinIO, an action on objects includes their versions. */
export function actionsOnMinio(actions: readonly Action[]): Action[] {
  const all = actions.flatMap((action): Action[] => [action, withVersion(action, ""), ALSO_ALLOWS[action] ?? action]);
  return actions.includes("s3:GetObjectVersion") ? [...all, "s3:GetObject"] : all;
}

/**
 * Returns IAM statements with the same effect. On MinIO, `BUCKET/*` includes the bucket, as a resource and as an
 * exception. `arns` are those of the statement's `Resource` or `NotResource`.
 */
export function withBucketsOfMinio(
  statement: Statement,
  arns: readonly string[],
  resourceOf: (arn: string) => Pattern,
): Statement[] {
  const { actions, exceptions } = statement;
  const buckets = arns.flatMap((arn) => /^([^/]+)\/\**$/.exec(arn)?.[1] ?? []).map(resourceOf);
  const onBuckets = new Set([...actions].filter((action) => groupOf(action).on !== "file"));
  if (!exceptions) return [statement, { ...statement, actions: onBuckets, resources: buckets }];
  const onObjects = new Set([...actions].filter((action) => !onBuckets.has(action)));
  return [
    { ...statement, actions: onObjects },
    { ...statement, actions: onBuckets, exceptions: [...exceptions, ...buckets] },
  ];
}
