import { isDeepStrictEqual } from "node:util";
import { statementsIn } from "../../../src/model/iam/policy/statement-json.ts";
import { ROOT } from "./servers.ts";
import type { Outcome } from "./side.ts";
import type { Step } from "./steps.ts";

export interface Disagreement {
  readonly step: Step;
  readonly minio: Outcome;
  readonly cask: Outcome;
  /** The earlier steps of the sequence that succeeded on both servers. */
  readonly done: readonly Step[];
}

const FIRST_RANDOM_STEP = 9;

/**
 * The deliberate differences, by the first column of the table in docs/minio-reference.md. Each test is as narrow as the
 * difference, so that it hides no other.
 */
export const DIFFERENCES: Record<string, (seen: Disagreement) => boolean> = {
  "Keys with `//` or `..`": ({ step, minio }) =>
    /a\/(\.\.)?\/b/.test(JSON.stringify(step)) && (minio.status === 400 || `${minio.shown}`.includes("XMinioInvalid")),
  "Keys that end with `/`": ({ step, done }) =>
    [step, ...done].some(({ key, body }) => key === "ann/" || `${body}`.includes(">ann/<")) &&
    /ann\/(\W|$)|"List/.test(JSON.stringify(step)),
  "A bucket policy": (seen) =>
    seen.step.who !== null &&
    denials(seen.minio) !== denials(seen.cask) &&
    bucketPolicyNames(seen, isStricter(seen) ? "Deny" : "Allow"),
  "Noncurrent versions": (seen) =>
    isStricter(seen) &&
    /version/i.test(JSON.stringify(seen.step)) &&
    (seen.step.who === null || attachedPolicy(seen) === "readonly"),
  "A Deny of `ListBucket` or of tagging": (seen) =>
    isStricter(seen) &&
    userDenies(
      seen,
      seen.step.operation === "ListObjectVersions"
        ? /ListBucket/
        : seen.step.headers?.["x-amz-tagging"]
          ? /PutObjectTagging/
          : null,
    ),
  "A missing object": (seen) =>
    [404, 405].includes(seen.minio.status) &&
    isStricter(seen) &&
    (/ObjectTagging/.test(seen.step.operation) ||
      (seen.step.who === null && !bucketPolicyNames(seen, "Allow", "ListBucket"))),
  ListBuckets: ({ step }) => step.operation === "ListBuckets" && step.who !== null && step.who !== ROOT,
  "Deleting a missing object with versioning": (seen) =>
    /^DeleteObjects?$/.test(seen.step.operation) &&
    !seen.step.query?.["versionId"] &&
    differsOnlyIn(seen, /delete-?marker|version-id/i),
  "An upload without a content type": (seen) =>
    seen.minio.shown.includes("type=binary/octet-stream") && differsOnlyIn(seen, /^type=/),
  "A prefix with only deleted objects": (seen) => {
    const { step, minio, cask } = seen;
    if (!step.query?.["delimiter"] || !wasDone(seen, /^DeleteObjects?$/) || !wasDone(seen, /PutBucketVersioning/))
      return false;
    const hasMore = minio.shown.some(
      (fact) => /CommonPrefixes|IsTruncated=true/.test(fact) && !cask.shown.includes(fact),
    );
    // On a short page, the prefix takes the place of an object.
    return hasMore && differsOnlyIn(seen, step.query["max-keys"] ? /./ : /CommonPrefixes|KeyCount/);
  },
  "A copy": (seen) => {
    const wasDenied = seen.done.some(({ body }) => /Deny[^}]*(Tagging|\*\\?")/.test(JSON.stringify(body ?? "")));
    const lost = wasDenied ? /REDUCED_REDUNDANCY|^type=|tagging-count|TagSet/ : /REDUCED_REDUNDANCY|^type=/;
    return wasDone(seen, /CopyObject/) && seen.minio.shown.length > seen.cask.shown.length && differsOnlyIn(seen, lost);
  },
  "A repeated request": (seen) =>
    is(seen, /remove-user/, "404 200") || (is(seen, /Complete/, "404 200") && isRepeated(seen)),
  "A change of versioning": (seen) =>
    (is(seen, /Complete|CopyObject/, "200 200") || is(seen, /DeleteObject/, "204 204")) &&
    differsOnlyIn(seen, /version-id|delete-marker/) &&
    seen.done.slice(FIRST_RANDOM_STEP).some(({ operation }) => operation === "PutBucketVersioning"),
  "Other status codes": (seen) =>
    is(seen, /CopyObject/, "405 400") ||
    is(seen, /GetObject/, "416 412") ||
    (is(seen, /GetObject/, "206 200") && seen.cask.shown.includes("size=0")) ||
    (is(seen, /Abort/, "204 404") && wasDone(seen, /Complete/)) ||
    (seen.minio.code === "XMinioAdminNoSuchUser" &&
      seen.done.some(
        ({ query }) => query?.["status"] === "disabled" && query["accessKey"] === seen.step.query?.["userOrGroup"],
      )),
  "A refused request": ({ step, minio, cask }) =>
    changesNothing(minio) &&
    changesNothing(cask) &&
    denials(minio) > 0 &&
    denials(cask) > 0 &&
    (step.operation === "DeleteObjects" || cask.code === "InvalidAccessKeyId"),
};

/** Returns the headers that cask spells differently. MinIO capitalizes some `x-amz-` headers, which Amazon does not. */
export function misspelledHeaders(minio: readonly string[], cask: readonly string[]): string[] {
  return cask.filter((name) => {
    const ofMinio = minio.find((each) => each.toLowerCase() === name.toLowerCase()) ?? name;
    return name !== (ofMinio.startsWith("X-Amz-") ? ofMinio.toLowerCase() : ofMinio);
  });
}

export function changesNothing({ status, shown }: Outcome): boolean {
  return status >= 300 || (shown.length > 0 && shown.every((fact) => fact.startsWith(".Error.")));
}

/** The share of a request's objects for which access was denied. */
function denials({ status, shown }: Outcome): number {
  const count = (pattern: RegExp) => shown.filter((fact) => pattern.test(fact)).length;
  return status === 403 ? 1 : count(/^.Error.Code=(AccessDenied|InvalidAccessKeyId)/) / Math.max(1, count(/.Key=/));
}

/** `statuses`: MinIO's, then cask's. */
function is({ step, minio, cask }: Disagreement, operation: RegExp, statuses: string): boolean {
  return operation.test(step.operation) && `${minio.status} ${cask.status}` === statuses;
}

function wasDone({ done }: Disagreement, operation: RegExp): boolean {
  return done.some((step) => operation.test(step.operation));
}

function isRepeated({ step: { operation, query = {} }, done }: Disagreement): boolean {
  return (
    Object.keys(query).length > 0 &&
    done.some((step) => step.operation === operation && isDeepStrictEqual(step.query, query))
  );
}

function isStricter({ minio, cask }: Disagreement): boolean {
  return denials(cask) > denials(minio);
}

function differsOnlyIn({ minio, cask }: Disagreement, pattern: RegExp): boolean {
  const [a, b] = [minio, cask].map((each) => ({ ...each, shown: each.shown.filter((fact) => !pattern.test(fact)) }));
  return isDeepStrictEqual(a, b);
}

/** The actions of the operations that have none of their own name. */
const ACTIONS: readonly [operation: RegExp, actions: string][] = [
  [/^HeadObject/, "GetObject"],
  [/^CopyObject/, "GetObject PutObject"],
  [/^DeleteObjects/, "DeleteObject"],
  [/^(ListObject|HeadBucket)/, "ListBucket"],
  [/^(UploadPart|C\w+MultipartUpload)/, "PutObject"],
];

function bucketPolicyNames({ step, done }: Disagreement, effect: string, action?: string): boolean {
  const text = done.findLast(({ operation }) => /(Put|Delete)BucketPolicy/.test(operation))?.body as string;
  const wanted = (action ?? ACTIONS.find(([pattern]) => pattern.test(step.operation))?.[1] ?? step.operation).split(
    " ",
  );
  if (effect === "Deny" && step.headers?.["x-amz-tagging"]) wanted.push("PutObjectTagging");
  return statementsIn(text || null).some(
    ({ Effect, Action }) => Effect === effect && wanted.some((each) => Action?.includes(`s3:${each}`)),
  );
}

function attachedPolicy({ step, done }: Disagreement): string | undefined {
  const user = step.who?.name === "job" ? "ann" : step.who?.name;
  return done.findLast(({ query }) => user && query?.["userOrGroup"] === user)?.query?.["policyName"];
}

/** Whether a policy that applies to the sender has a Deny of such an action. */
function userDenies(seen: Disagreement, action: RegExp | null): boolean {
  const { step, done } = seen;
  const latest = (operation: string, name?: string) =>
    done.findLast((each) => each.operation === operation && each.query?.["name"] === name)?.body;
  const own = step.who?.name === "job" && (latest("update-service-account") as { newPolicy: object }).newPolicy;
  const texts = [
    latest("add-canned-policy", attachedPolicy(seen)),
    own && JSON.stringify(own),
    step.who ? null : latest("PutBucketPolicy"),
  ];
  return texts
    .flatMap((text) => statementsIn((text || null) as string | null))
    .some(({ Effect, Action }) => Effect === "Deny" && action?.test(`${Action}`));
}
