import type { IncomingHttpHeaders } from "node:http";
import { ANY_PREFIX, hasDotDotSegment, isBelow, type Scope } from "../../../core/grants.ts";
import { type Action, groupOf, LISTS } from "./actions.ts";
import type { Pattern } from "./pattern.ts";

/**
 * Bounds the time of a match. A bucket with a key or prefix always fits. A header may be longer, and then only its
 * beginning is matched. That gives a client nothing, because it chooses or spells such a header freely anyway.
 */
const TEXT_MAX_CHARS = 1_100;

const SETTING_ACLS: ReadonlySet<Action> = new Set(["s3:PutBucketAcl", "s3:PutObjectAcl", "s3:PutObjectVersionAcl"]);

export interface Client {
  /** The client's IP address, or undefined if it is unknown. */
  readonly address: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

/** A request's values for the supported condition keys. */
export interface ConditionValues {
  readonly isSecure?: boolean | undefined;
  /**
   * The sender. If it is omitted, conditions on the sender decide against the request. With `some`, they decide for it.
   */
  readonly client?: Client | "some" | undefined;
  /** The request headers. Only the S3 API passes them, because the other APIs ignore S3's headers. */
  readonly s3Headers?: IncomingHttpHeaders;
  readonly prefix?: string | undefined;
  readonly delimiter?: string | undefined;
  readonly acl?: string | undefined;
  readonly encryption?: string | undefined;
  readonly customerAlgorithm?: string | undefined;
  /** The request continues a multipart upload, whose headers were checked when it was created. */
  readonly isContinued?: boolean;
}

export interface Condition {
  /** The condition as the policy spells it, for comparing two policies. */
  readonly text: string;
  readonly conditionKey: Exclude<keyof ConditionValues, "isContinued">;
  /**
   * The header to test, for the condition keys `client` and `s3Headers`. By default, the client's address is tested.
   */
  readonly header?: string | undefined;
  /** The condition also holds if the request lacks the value. */
  readonly ifExists?: boolean;
  /** `absent` compares "true" or "false" with the values. */
  readonly test: "matches" | "differs" | "absent";
  readonly values: readonly Pick<Pattern, "matches" | "cost" | "head">[];
}

export interface Statement {
  /** Identifies the statement to operators. Clients never see it. */
  readonly label: string;
  readonly denies?: boolean;
  /** As on MinIO, this Deny of a bucket policy limits only what everybody may do. */
  readonly sparesKeys?: boolean;
  /** As on MinIO, a condition on the prefix admits only listings with that very prefix. */
  readonly isLiteral?: boolean;
  /** As on MinIO, the permission to set the bucket policy also governs public ACLs. */
  readonly tiesAclsToPolicy?: boolean;
  /** The statement stands in for a corrupt policy. */
  readonly isUnknown?: boolean;
  readonly actions: ReadonlySet<Action>;
  /** The resource patterns, which are matched against `BUCKET` and `BUCKET/KEY`. */
  readonly resources: readonly Pattern[];
  /** The patterns of `NotResource`. The statement does not apply to what they match. */
  readonly exceptions?: readonly Pattern[] | undefined;
  readonly conditions?: readonly Condition[];
  /** Allows and lists only object keys with this prefix. This field and those below are extensions to IAM. */
  readonly prefix?: string | undefined;
  /** Buckets whose settings the statement does not allow changing. */
  readonly fixedBuckets?: readonly string[] | undefined;
  /** Allows only requests that overwrite nothing. */
  readonly onlyAdds?: boolean;
  /** Allows only objects whose ACL is known, and is `public-read` or is not `private`, respectively. */
  readonly objectAcl?: "public" | "not private";
}

export interface Question {
  readonly action: Action;
  /** The bucket, or null if the request is not about a single bucket. */
  readonly bucket: string | null;
  readonly scope?: Scope;
  /** The handler promises to overwrite nothing, unless it asks again without this flag. */
  readonly isNew?: boolean | undefined;
  /** Permissions that are limited to a prefix don't count. */
  readonly isWhole?: boolean;
  /** Ignores the bucket's Allow statements. `everybody` also ignores those of `anonymous`. */
  readonly without?: "bucket" | "everybody" | undefined;
  /** The current version, if it was looked up. */
  readonly file?: { readonly acl?: string | undefined };
}

/** The statements that apply to a request. */
export interface Sources {
  readonly key: readonly Statement[];
  /** The session policy of temporary credentials. Both it and the access key must allow the request. */
  readonly session?: readonly Statement[] | undefined;
  readonly anonymous: readonly Statement[];
  readonly bucket: readonly Statement[];
}

export interface Decision {
  readonly isAllowed: boolean;
  /** The deciding statement. Undefined for an implicit deny. */
  readonly statement: Statement | undefined;
}

/**
 * Decides each request of every API. The first of these that applies decides, and without any the request is refused:
 *
 * 1. A Deny that binds keys: one of the key, of its session, or of the bucket policy.
 * 2. An Allow of the key, if its session allows the request too.
 * 3. A Deny of the bucket policy that `sparesKeys`, as one that was written for MinIO does.
 * 4. An Allow for everybody: one of `anonymous`, or of the bucket policy.
 *
 * To set a public ACL, a key with a policy for MinIO must also pass `evaluatePublicAcl`.
 */
export function evaluate(sources: Sources, question: Question, context: ConditionValues): Decision {
  const setsPublicAcl = context.acl === "public-read" && SETTING_ACLS.has(question.action);
  return setsPublicAcl ? evaluatePublicAcl(sources, question, context) : evaluateAction(sources, question, context);
}

/** MinIO publishes only by bucket policies, so the author of a policy for MinIO had no reason to mention ACLs. */
function evaluatePublicAcl(sources: Sources, question: Question, context: ConditionValues): Decision {
  const { key, session } = sources;
  const settingPolicy: Question = { action: "s3:PutBucketPolicy", bucket: question.bucket };
  const denial = [...key, ...(session ?? [])].find(
    (each) => each.denies && each.tiesAclsToPolicy && applies(each, settingPolicy, context),
  );
  if (denial) return { isAllowed: false, statement: denial };
  // MinIO accepts an upload with an ACL from every writer. CASK_MINIO_COMPAT decides whether that ACL counts.
  if (question.isNew || evaluateAction(sources, settingPolicy, context).isAllowed)
    return evaluateAction(sources, question, context);
  const counts = (each: Statement) => each.denies || !each.tiesAclsToPolicy;
  return evaluateAction({ ...sources, key: key.filter(counts), session: session?.filter(counts) }, question, context);
}

function evaluateAction(sources: Sources, question: Question, context: ConditionValues): Decision {
  const { key, session, anonymous, bucket } = sources;
  const denies = (each: Statement) => each.denies === true && applies(each, question, context);
  const denial = key.find(denies) ?? session?.find(denies) ?? bucket.find((each) => !each.sparesKeys && denies(each));
  if (denial) return { isAllowed: false, statement: denial };
  const allows = (each: Statement) => !each.denies && applies(each, question, context);
  let statement = !session || session.some(allows) ? key.find(allows) : undefined;
  const ofEverybody = !statement && bucket.find((each) => each.sparesKeys && denies(each));
  if (ofEverybody) return { isAllowed: false, statement: ofEverybody };
  if (question.without !== "everybody") statement ??= anonymous.find(allows);
  if (question.without === undefined) statement ??= bucket.find(allows);
  return { isAllowed: statement !== undefined, statement };
}

export function applies(statement: Statement, question: Question, context: ConditionValues): boolean {
  if (!statement.actions.has(question.action)) return false;
  const { prefix, onlyAdds, objectAcl, conditions } = statement;
  const { scope, isNew, isWhole, file } = question;
  if (statement.fixedBuckets?.includes(question.bucket ?? "") && groupOf(question.action).right === "configure")
    return false;
  if (onlyAdds && !isNew) return false;
  if (prefix && (isWhole || (typeof scope === "string" && !isBelow(prefix, scope)))) return false;
  if (objectAcl && (!file || (objectAcl === "public" ? file.acl !== "public-read" : file.acl === "private")))
    return false;
  if (!hasResource(statement, question) || isExcepted(statement, question)) return false;
  // A condition that can't be tested must not grant anything. If its value is unknown, such as the address behind an
  // untrusted proxy, a Deny applies and an Allow does not. A deferred one only has to let the request reach the check
  // that tests it.
  const isMet = (condition: Condition) => {
    const result = holds(condition, question, context);
    if (result === "unknown") return statement.denies === true;
    return result === "deferred" ? !statement.denies : result;
  };
  return conditions?.every(isMet) ?? true;
}

function hasResource(
  { resources, denies, prefix, objectAcl }: Pick<Statement, "resources" | "denies" | "prefix" | "objectAcl">,
  { action, bucket, scope }: Question,
): boolean {
  // Only `*` matches what can't be a bucket.
  if (!bucket || bucket.includes("/") || bucket.length > TEXT_MAX_CHARS)
    return resources.some((each) => each.matches(""));
  if (groupOf(action).on !== "file") return resources.some((each) => each.matches(bucket));
  const root = `${bucket}/`;
  if (typeof scope !== "string") {
    // No single key is named. A request for ANY_PREFIX asks whether some key is allowed: one matching Allow suffices,
    // and only a Deny of all keys refuses it. Any other request affects all keys, so it needs an Allow of all, and a
    // Deny of any one refuses it.
    const isAnyEnough = (scope === ANY_PREFIX) !== Boolean(denies);
    return resources.some((each) =>
      isAnyEnough ? each.matchesSomeAfter(root) : !prefix && each.matchesAllAfter(root),
    );
  }
  // A program that copies the bucket into a folder would write `uploads/../x` outside of `uploads/`. So an Allow of a
  // prefix does not cover such a key, and only an Allow of the whole bucket does. A Deny and an object's own ACL match
  // it like any other.
  if (!denies && !objectAcl && hasDotDotSegment(scope)) return resources.some((each) => each.matchesAllAfter(root));
  const path = (root + scope).slice(0, TEXT_MAX_CHARS);
  return resources.some((each) => each.matches(path));
}

/** An exception from an Allow is matched like the resource of a Deny, and one from a Deny like that of an Allow. */
function isExcepted({ exceptions, denies, objectAcl }: Statement, question: Question): boolean {
  if (!exceptions) return false;
  // A key with `..` needs an Allow of the whole bucket, as `hasResource` explains.
  const { scope } = question;
  const needsWholeBucket = !denies && !objectAcl && typeof scope === "string" && hasDotDotSegment(scope);
  const asked = needsWholeBucket ? { ...question, scope: undefined } : question;
  return hasResource({ resources: exceptions, denies: !denies }, asked);
}

/**
 * A *deferred* condition lets an Allow apply and a Deny not. That is safe only because no access rests on this answer
 * alone:
 *
 * - With the client `some`, the question is whether anybody could be allowed. It describes a bucket or a key, or makes
 *   a decision more careful. Each request that follows is authorized with its own client.
 * - ANY_PREFIX lets a request reach its handler, which then authorizes each object or listing
 *   (`api/access/route-questions.ts`).
 * - A request that continues a multipart upload lacks the headers of its beginning. CreateMultipartUpload was
 *   authorized with them, for the key that began it, and they still describe the object if another key adds parts.
 */
function holds(
  condition: Condition,
  { action, scope }: Question,
  context: ConditionValues,
): boolean | "unknown" | "deferred" {
  const { conditionKey, header, values } = condition;
  const { client } = context;
  if (conditionKey === "client") {
    if (client === "some") return "deferred";
    const given = header ? client?.headers[header]?.toString() : client?.address;
    return !client || (!header && !given) ? "unknown" : passes(condition, given);
  }
  if (conditionKey === "isSecure") return values.some((each) => each.matches(String(context.isSecure === true)));
  const isOfList = conditionKey === "prefix" || conditionKey === "delimiter";
  // A part has headers of its own, such as the source of a copy.
  const sent = header && context.s3Headers?.[header]?.toString();
  if (scope === ANY_PREFIX || (context.isContinued && !isOfList && sent === undefined)) return "deferred";
  if (conditionKey === "s3Headers") return passes(condition, sent);
  if (!isOfList) return passes(condition, context[conditionKey]);
  // A list without a prefix is the same as one with an empty prefix.
  const given = LISTS.has(action) ? (context[conditionKey] ?? "") : undefined;
  return passes(condition, given);
}

function passes({ test, values, ifExists }: Condition, given: string | undefined): boolean {
  if (ifExists && given === undefined) return true;
  const text = test === "absent" ? String(!given) : given?.slice(0, TEXT_MAX_CHARS);
  return (text !== undefined && values.some((each) => each.matches(text))) !== (test === "differs");
}
