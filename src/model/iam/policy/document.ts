/** Parses IAM policy documents. Nothing that could restrict a request is ignored. */

import { CaskError, messageOf } from "../../../core/errors.ts";
import { inNetworks } from "../../../core/networks.ts";
import { ACTIONS, type Action, includedIn } from "./actions.ts";
import type { Condition, Statement } from "./evaluate.ts";
import { actionsOnMinio, MINIO_ID, withBucketsOfMinio } from "./minio.ts";
import { Pattern } from "./pattern.ts";
import type { Variables } from "./variables.ts";

/** Amazon S3's limit for bucket policies. */
export const POLICY_MAX_BYTES = 20_480;

/** The limit on the total `Pattern.cost` of a policy. */
export const COST_MAX = 64;

const OF_S3 = ACTIONS.filter((action) => action.startsWith("s3:"));

/** No policy allows anything of these services, so their Deny changes nothing. Any other may be a mistyped `s3:`. */
const OTHER_SERVICE = /^(kms|admin|iam):/i;

/** Actions of S3 or MinIO for features that cask lacks, so their Deny changes nothing either. */
const OF_ABSENT_FEATURES =
  /^s3:(Replicate(Object|Delete|Tags)|PutReplicationConfiguration|ResetBucketReplicationState|GetObjectVersionForReplication|RestoreObject|PutObjectFanOut|ListenNotification|(Put|Delete)BucketWebsite|PutBucketLogging)$/i;

const S3_HEADERS = [
  "copy-source",
  "metadata-directive",
  "storage-class",
  "content-sha256",
  "server-side-encryption-aws-kms-key-id",
  "grant-read",
  "grant-write",
  "grant-read-acp",
  "grant-write-acp",
  "grant-full-control",
].map((name) => `x-amz-${name}`);

const STRING_CONDITION_KEYS = new Map<string, Pick<Condition, "conditionKey" | "header">>([
  ["s3:prefix", { conditionKey: "prefix" }],
  ["s3:delimiter", { conditionKey: "delimiter" }],
  ["s3:x-amz-acl", { conditionKey: "acl" }],
  ["s3:x-amz-server-side-encryption", { conditionKey: "encryption" }],
  ["s3:x-amz-server-side-encryption-customer-algorithm", { conditionKey: "customerAlgorithm" }],
  ["aws:referer", { conditionKey: "client", header: "referer" }],
  ["aws:useragent", { conditionKey: "client", header: "user-agent" }],
  ...S3_HEADERS.map((header) => [`s3:${header}`, { conditionKey: "s3Headers", header }] as const),
]);

type Fields = Readonly<Record<string, unknown>>;

export interface PolicyOptions {
  /**
   * Adapts each statement of a bucket policy, and is omitted for a user policy. `named` are the actions that the
   * statement names without a wildcard.
   */
  readonly ofBucket?: (statement: Statement, named: readonly string[]) => Statement;
  readonly variables?: Variables;
  /** Whether the policy has MinIO's meaning. By default, a user policy has it if its `Id` is `MINIO_ID`. */
  readonly isForMinio?: boolean;
}

/**
 * Parses a policy, or throws BAD_REQUEST with what is not understood. `source` labels its statements, as in "the policy
 * x".
 */
export function readPolicy(text: string, source: string, options: PolicyOptions = {}): Statement[] {
  const {
    Version = "2012-10-17",
    Id,
    ID: _id,
    Statement: given = [],
    ...others
  } = fieldsOf(parsePolicyJson(text), "the policy");
  const { ofBucket, isForMinio = !ofBucket && Id === MINIO_ID } = options;
  assertNone(others);
  // Stored bucket policies may have any Version.
  if (!ofBucket && Version !== "2012-10-17" && Version !== "2008-10-17" && !(isForMinio && Version === ""))
    throw refusal("Version: expected 2012-10-17");
  const listed: unknown[] = [given].flat();
  if (listed.length === 0) throw refusal("the policy has no statements");
  const statements = listed.map((each, i) => {
    const { Sid, Principal, ...fields } = fieldsOf(each, "Statement");
    const name = `the statement ${Sid ? shown(Sid) : i + 1}`;
    try {
      // MinIO ignores the principal of a user policy.
      if (ofBucket || (Principal !== undefined && !isForMinio)) checkPrincipal(Principal, fields);
      const read = statementsOf(fields, `${name} of ${source}`, { ...options, isForMinio });
      return ofBucket && Id === MINIO_ID
        ? read.map((one) => ({ ...one, sparesKeys: one.denies === true, isLiteral: true }))
        : read;
    } catch (error) {
      throw refusal(`${name}: ${messageOf(error)}`);
    }
  });
  const patterns = statements.flatMap(([own]) => [
    ...(own?.resources ?? []),
    ...(own?.exceptions ?? []),
    ...(own?.conditions ?? []).flatMap(({ values }) => values),
  ]);
  if (patterns.reduce((sum, { cost }) => sum + cost, 0) <= COST_MAX) return statements.flat();
  throw refusal(
    `a policy has at most ${COST_MAX} patterns with ? or an inner *; each further 32 characters count as another`,
  );
}

/** Stands for a policy that is missing or can't be read, because that may have had a Deny. */
export function denyAll(label: string): Statement {
  return { label, denies: true, actions: new Set(ACTIONS), resources: [Pattern.prefix("")] };
}

/** Throws BAD_REQUEST if the text is too long, is no JSON, or repeats a field, which JSON.parse would hide. */
export function parsePolicyJson(text: string): unknown {
  if (Buffer.byteLength(text.replace(`"Id":"${MINIO_ID}",`, "")) > POLICY_MAX_BYTES)
    throw refusal(`a policy has at most ${POLICY_MAX_BYTES} bytes`);
  const countNames = (json: string) =>
    [...json.matchAll(/"(?:[^"\\]|\\.)*"(\s*:)?/g)].filter(([, colon]) => colon).length;
  try {
    const value: unknown = JSON.parse(text);
    if (countNames(text) === countNames(JSON.stringify(value))) return value;
  } catch (error) {
    throw refusal(`the policy is not JSON: ${messageOf(error)}`);
  }
  throw refusal("an object of the policy has the same field twice");
}

function checkPrincipal(Principal: unknown, fields: Fields): void {
  if ("NotPrincipal" in fields) throw refusal('the field "NotPrincipal" is not supported');
  if ([(Principal as Fields | undefined)?.["AWS"] ?? Principal].flat().includes("*")) return;
  throw refusal('its Principal is not "*". For single users, attach a policy to their access keys');
}

/** Returns nothing for a statement that is only for other services. */
function statementsOf(
  { Effect, Action, NotAction, Resource, NotResource, Condition = {}, ...others }: Fields,
  label: string,
  { ofBucket, variables, isForMinio = false }: PolicyOptions,
): Statement[] {
  assertNone(others);
  if (Effect !== "Allow" && Effect !== "Deny") throw refusal('Effect: expected "Allow" or "Deny"');
  const denies = Effect === "Deny";

  const actionList = listOf("Action", Action, NotAction);
  // A mistyped name in a list that takes permissions away would leave them in place.
  const restricts = denies !== actionList.isNegated;
  const isSkipped = (name: string) => (restricts ? OTHER_SERVICE : /^(?!s3:)[\w-]+:/i).test(name);
  const names = actionList.texts.filter((name) => !isSkipped(name));
  if (names.length === 0 && !actionList.isNegated) return [];
  const listed = names.flatMap((name) => actionsOf(name, restricts));
  const actions = actionList.isNegated ? allActionsBut(listed, { denies, isForMinio }) : listed;
  const namedActions = actionList.isNegated ? [] : names.filter((name) => !/[*?]/.test(name));

  const resourceList = listOf("Resource", Resource, NotResource);
  const skippedServices = new Set(actionList.texts.filter(isSkipped).map((name) => name.split(":")[0]));
  const arns = resourceList.texts.filter((arn) => !skippedServices.has(arn.split(":")[2]));
  const read = (arn: string) => resourceOf(arn, variables);
  const patterns = arns.map(read);
  const scope = resourceList.isNegated
    ? { resources: [Pattern.prefix("")], exceptions: patterns }
    : { resources: patterns };

  const conditions = Object.entries(fieldsOf(Condition, "Condition")).flatMap(([operator, given]) => {
    const keys = Object.entries(fieldsOf(given, shown(operator)));
    if (keys.length === 0) throw refusal(`the condition ${shown(operator)} is empty`);
    return keys.map(([key, values]) => conditionOf(operator, key, values, variables));
  });
  const statement = { label, denies, actions: new Set(actions), ...scope, conditions };
  if (ofBucket) {
    const named = namedActions.flatMap((name) => actionsOf(name, denies));
    return [ofBucket(statement, named)];
  }
  if (!isForMinio) return [statement];
  const allowsAclsByName = !denies && !actionList.isNegated && names.some((name) => /^s3:Put\w+Acl$/i.test(name));
  const onMinio = new Set(actionList.isNegated ? actions : actionsOnMinio(actions));
  return withBucketsOfMinio({ ...statement, actions: onMinio, tiesAclsToPolicy: !allowsAclsByName }, arns, read);
}

/** Reads a field or its negation, such as `Action` or `NotAction`. MinIO may show the absent one as empty. */
function listOf(field: string, plain: unknown, negated: unknown): { texts: string[]; isNegated: boolean } {
  const isAbsent = (value: unknown) => [value ?? []].flat().length === 0;
  if (isAbsent(negated)) return { texts: textsOf(plain, field), isNegated: false };
  if (isAbsent(plain)) return { texts: textsOf(negated, `Not${field}`), isNegated: true };
  throw refusal(`expected either ${field} or Not${field}, but not both`);
}

/** The actions of a statement with `NotAction`. */
function allActionsBut(listed: readonly Action[], { denies, isForMinio }: { denies: boolean; isForMinio: boolean }) {
  const excepted = new Set(isForMinio ? actionsOnMinio(listed) : listed);
  // MinIO looks for a Deny of this action by its own name, although an Allow of DeleteObject includes it.
  if (denies && !listed.includes("s3:DeleteObjectVersion")) excepted.delete("s3:DeleteObjectVersion");
  return OF_S3.filter((action) => !excepted.has(action));
}

function actionsOf(name: string, restricts: boolean): Action[] {
  const pattern = Pattern.read(name.toLowerCase());
  const found = OF_S3.filter((action) => pattern.matches(action.toLowerCase()));
  if (restricts && found.length === 0 && !OF_ABSENT_FEATURES.test(name))
    throw refusal(`the action ${shown(name)} is unknown`);
  return found.flatMap((action) => includedIn(action, restricts));
}

function resourceOf(arn: string, variables?: Variables): Pattern {
  const path = arn === "*" ? arn : /^arn:aws[\w-]*:s3:::([^/].*)$/s.exec(arn)?.[1];
  if (path === undefined) throw refusal(`the resource ${shown(arn)} does not begin with arn:aws:s3:::BUCKET`);
  return Pattern.read(path, true, variables);
}

function conditionOf(operator: string, key: string, given: unknown, variables?: Variables): Condition {
  const name = key.toLowerCase();
  const text = JSON.stringify([operator, name, [given].flat()]);
  if (name === "aws:sourceip" && /^(Not)?IpAddress$/.test(operator)) {
    const values = [{ matches: inNetworks(textsOf(given, key)), cost: 0, head: "" }];
    return { text, conditionKey: "client", test: operator === "IpAddress" ? "matches" : "differs", values };
  }
  const [known, not, kind, ifExists] = /^(?:String(Not)?(Equals|Like)(IfExists)?|Null|Bool)$/.exec(operator) ?? [];
  if (!known) throw refusal(`the condition ${shown(operator)} is not supported`);
  const subject =
    operator === "Bool"
      ? name === "aws:securetransport" && { conditionKey: "isSecure" as const }
      : STRING_CONDITION_KEYS.get(name);
  if (!subject) throw refusal(`the condition ${operator} on ${shown(key)} is not supported`);
  const texts = textsOf(
    [given].flat().map((each) => (typeof each === "object" ? each : String(each))),
    key,
  );
  if (!kind && !texts.every((each) => /^(true|false)$/i.test(each))) throw refusal(`${key}: expected true or false`);
  const values = texts.map((each) =>
    kind ? Pattern.read(each, kind === "Like", variables) : Pattern.exact(each.toLowerCase()),
  );
  const comparison = not ? "differs" : "matches";
  return {
    text,
    ...subject,
    ...(ifExists && { ifExists: true }),
    test: operator === "Null" ? "absent" : comparison,
    values,
  };
}

function fieldsOf(value: unknown, what: string): Fields {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Fields;
  throw refusal(`${what}: expected an object with fields`);
}

function textsOf(value: unknown, what: string): string[] {
  const all = [value].flat();
  if (all.length > 0 && all.every((each) => typeof each === "string")) return all;
  throw refusal(`${what}: expected a string or a list of strings`);
}

function assertNone(others: Fields): void {
  const [other] = Object.keys(others);
  if (other !== undefined) throw refusal(`the field ${shown(other)} is not supported`);
}

function shown(value: unknown): string {
  return JSON.stringify(value).slice(0, 100);
}

function refusal(why: string): CaskError {
  return new CaskError("BAD_REQUEST", why);
}
