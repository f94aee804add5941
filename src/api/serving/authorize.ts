import type { IncomingMessage } from "node:http";
import { ANONYMOUS } from "../../core/access-key.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { ANY_PREFIX } from "../../core/grants.ts";
import { HEADER } from "../../dht/peer/protocol.ts";
import type { ConditionValues, Question } from "../../model/iam/policy/evaluate.ts";
import type { ObjectVersion } from "../../model/metadata/object-version.ts";
import { type Caller, withConditions } from "../access/caller.ts";
import type { ListFilter } from "../access/list-filter.ts";
import { NEVER_PUBLIC } from "../access/route-questions.ts";
import { pathOf } from "../schemas/routes.ts";
import { noteForAudit } from "./audit/audit.ts";
import type { BaseContext, ObjectExchange, OperatorContext } from "./context.ts";

/**
 * Admits operators: with an access key for administrators, or with the cluster secret, which is
 * sent as a header or as a field. Browsers send it once, then a cookie.
 */
export function authorize({ access, log }: BaseContext, req: IncomingMessage, given: Record<string, unknown>): void {
  const { secret, name, uuid } = given;
  const ofForm = typeof secret === "string" ? access.keyFor({ headers: { authorization: `Bearer ${secret}` } }) : null;
  noteForAudit(req, { action: "cask:Administer", key: (ofForm ?? access.keyFor(req))?.name, subject: name ?? uuid });
  if (access.isOperator(req, secret)) return;
  const key = access.keyFor(req);
  if (key && key.name !== ANONYMOUS && secret === undefined && req.headers[HEADER.secret] === undefined) {
    throw new CaskError("FORBIDDEN", `this needs an admin key or the cluster secret, and ${key.name} is no admin key`);
  }
  // without the query, in which somebody may have sent the secret
  log.warn(
    { path: pathOf(req), from: req.socket.remoteAddress },
    "refused a request: its cluster secret is missing or wrong",
  );
  throw new CaskError("FORBIDDEN", "the cluster secret is missing or wrong (CASK_CLUSTER_SECRET)");
}

/**
 * Authorizes a refused download again with the object's own ACL, and returns the object if that allows it. Otherwise
 * throws `refusal`, or DONT_KNOW while the answer is uncertain.
 */
export async function publicObject(
  { objects, access }: Pick<BaseContext, "objects" | "access">,
  {
    req,
    caller,
    ...question
  }: Question & {
    readonly req: IncomingMessage;
    readonly caller: Caller;
    readonly bucket: string;
    readonly scope: string;
  },
  refusal: unknown,
): Promise<ObjectVersion> {
  const { bucket, scope: name } = question;
  if (!lacksPermission(refusal) || bucket === "" || name === "") throw refusal;
  const file = await objects.find(bucket, name).catch((error: unknown) => {
    // As in S3, only those who may list the object learn that it is missing.
    const mayKnow = () =>
      access.may(caller, { ...question, file: {} }) &&
      access.listFilter(withConditions(caller, { prefix: name }), { action: "s3:ListBucket", bucket }).has(name);
    throw hasCode(error, "DONT_KNOW") || (hasCode(error, "NOT_FOUND") && mayKnow()) ? error : refusal;
  });
  const { acl } = file.details;
  // The lookup may have revealed that this node is behind, and so has authorized the request by an old policy.
  if (!objects.metadataStatus.provides("localSettings")) await access.prepare(bucket);
  // While the bucket's grants are unknown, only the object's own ACL can make it public.
  const isUndecided = () =>
    acl === undefined || (acl !== "private" && !access.decide(caller, { ...question, file: { acl } }).statement);
  if (!access.knowsBucket(bucket) && isUndecided()) {
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket is public");
  }
  access.admit(req, caller, { ...question, file: { acl } });
  return file;
}

function lacksPermission(refusal: unknown): boolean {
  return hasCode(refusal, "UNAUTHORIZED") || hasCode(refusal, "FORBIDDEN");
}

/** An expiry is a delayed deletion, so a Deny of DeleteObject refuses an upload that has one. */
export function checkExpiring(
  { context: { access }, req }: Omit<ObjectExchange, "res">,
  { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
): void {
  access.check(req, { action: "s3:DeleteObject", bucket, scope: name, unlessDenied: true });
}

export function onlyForWriters(): CaskError {
  return new CaskError("FORBIDDEN", "deleted and overwritten objects are shown only to keys that may restore them");
}

/**
 * Filtered for a reader, the past would look wrong. With versioning, the noncurrent versions give the right picture.
 */
export function mayListPast({ access, objects }: ObjectExchange["context"], caller: Caller, bucket: string): boolean {
  return objects.buckets.hasVersioning(bucket) || access.mayUndo(caller, bucket, ANY_PREFIX);
}

/**
 * Returns what one list on the main port may show. Throws if that is nothing. A list of the `past` has the deleted
 * objects, or those of an earlier time.
 */
export function admitList(
  { context, req }: Omit<ObjectExchange, "res">,
  bucket: string,
  kind: "current" | "versions" | "past",
  list: Pick<ConditionValues, "prefix" | "delimiter">,
): ListFilter {
  const { access } = context;
  const caller = withConditions(access.callerOf(req), list);
  const question: Question =
    kind !== "current"
      ? { action: "s3:ListBucketVersions", bucket, ...NEVER_PUBLIC }
      : { action: "s3:ListBucket", bucket };
  access.admit(req, caller, question);
  if (kind === "past" && !mayListPast(context, caller, bucket)) throw onlyForWriters();
  return access.listFilter(caller, question);
}

/** Like `authorize`, for routes that nodes use, too. Go nodes send the secret as a field. */
export function authorizeNode(context: OperatorContext, req: IncomingMessage, given: Record<string, unknown>): void {
  const { secrets } = context;
  if (!secrets.accepts(req.headers[HEADER.secret]) && !secrets.accepts(given["secret"])) authorize(context, req, given);
}
