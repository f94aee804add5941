import { hasCode, messageOf } from "../../core/errors.ts";
import { type BucketSettings, blocksPolicies } from "../../files/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { bodyText, currentSettings, mustExist } from "./buckets.ts";

/** As in S3. */
const POLICY_MAX_BYTES = 20_480;

const [READ, LIST, LOCATION] = ["s3:getobject", "s3:listbucket", "s3:getbucketlocation"];
const OF_FILES = [READ, "s3:getobjectversion"];
const OF_BUCKET = [LIST, LOCATION];

/**
 * Supports policies that let everybody read or list files: all of the bucket, or those below
 * prefixes. Others are refused by naming the statement.
 */
export const putPolicy: Answer = async (exchange) => {
  const blocked = blocksPolicies(await currentSettings(exchange));
  const { context, request } = exchange;
  const text = await bodyText(exchange, POLICY_MAX_BYTES);
  const settings = settingsOf(grantsIn(text, request.bucket));
  if (blocked !== null) throw new S3Error(403, "AccessDenied", blocked);
  await context.files.bucketRequests.set(request.bucket, { policy: text, ...settings });
  sendEmpty(exchange, 204);
};

export const getPolicy: Answer = async (exchange) => {
  const text = await policyOf(exchange);
  const headers = { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
  exchange.response.writeHead(200, headers).end(text);
};

export const deletePolicy: Answer = async (exchange) => {
  await mustExist(exchange);
  await exchange.context.files.bucketRequests.set(exchange.request.bucket, { policy: null, publicPrefixes: [] });
  sendEmpty(exchange, 204);
};

/** Throws an S3Error for a policy that `putPolicy` refuses. */
export function settingsOfPolicy(text: string, bucket: string): Partial<BucketSettings> {
  return { policy: text, ...settingsOf(grantsIn(text, bucket)) };
}

async function policyOf(exchange: S3Exchange): Promise<string> {
  const { policy } = await currentSettings(exchange);
  if (policy !== null) return policy;
  throw new S3Error(404, "NoSuchBucketPolicy");
}

/** Throws `refusal` unless the policy lets everybody ask for the region, as clients do before a download. */
export function admitToLocation({ context, request: { bucket } }: S3Exchange, refusal: unknown): void {
  const { policy, publicAccessBlock } = context.files.buckets.settings(bucket);
  const lacksRight = hasCode(refusal, "UNAUTHORIZED") || hasCode(refusal, "FORBIDDEN");
  if (!lacksRight || policy === null || publicAccessBlock?.RestrictPublicBuckets) throw refusal;
  if (!grantsIn(policy, bucket).some(({ actions }) => actions.includes(LOCATION))) throw refusal;
}

function grantsIn(text: string, bucket: string): readonly Grant[] {
  const { Version: _version, Id: _id, Statement, ...others } = parsed(text);
  assertNone(others, "the policy");
  const statements = listOf(Statement);
  if (statements.length === 0) throw new S3Error(400, "MalformedPolicy", "the policy has no statements");
  return statements.map((statement, i) => grantOf(statement, bucket, i + 1));
}

function settingsOf(grants: readonly Grant[]): Pick<BucketSettings, "publicPrefixes" | "publicLists"> {
  const prefixes = grants.flatMap((grant) => (grant.actions.includes(READ) ? grant.files : []));
  // Reading versions is possible only where the files are public.
  const other = grants.find((grant) => !grant.files.every((its) => prefixes.some((each) => its.startsWith(each))));
  if (other) throw notImplemented(`${other.name}: its actions lack s3:GetObject`);
  const lists = grants.flatMap((grant) => grant.lists);
  return { publicPrefixes: prefixes, publicLists: lists.length > 0 ? lists : undefined };
}

/** What a statement lets everybody do. */
interface Grant {
  readonly name: string;
  /** In lower case. */
  readonly actions: readonly string[];
  /** The prefixes for its actions on files. */
  readonly files: readonly string[];
  /** The prefixes for s3:ListBucket. */
  readonly lists: readonly string[];
}

function grantOf(statement: unknown, bucket: string, number: number): Grant {
  const { Sid, Effect, Principal, Action, Resource, Condition = {}, ...others } = fieldsOf(statement);
  const name = `the statement ${Sid ? `"${Sid}"` : number}`;
  const actions = listOf(Action).map((each) => String(each).toLowerCase());
  const hasCondition = Object.keys(fieldsOf(Condition)).length > 0;
  assertNone(hasCondition && actions.join() !== LIST ? { Condition } : others, name);
  if (Effect !== "Allow") throw notImplemented(`${name}: its effect is not "Allow"`);
  const principals = listOf(
    typeof Principal === "string" || Array.isArray(Principal) ? Principal : fieldsOf(Principal)["AWS"],
  );
  if (!principals.includes("*")) {
    throw notImplemented(`${name}: its principal is not "*". Access keys decide about single users (docs/access.md)`);
  }
  const other = listOf(Action).find((each) => ![...OF_FILES, ...OF_BUCKET].includes(String(each).toLowerCase()));
  if (other !== undefined) throw notImplemented(`${name}: everybody can only read and list files, not ${other}`);
  const resources = listOf(Resource).map(String);
  const prefixes = resources.flatMap((resource) => prefixesOf(resource, bucket, name));
  const isForFiles = actions.length === 0 || actions.some((action) => OF_FILES.includes(action));
  if (isForFiles && prefixes.length === 0) {
    throw new S3Error(400, "MalformedPolicy", `${name}: its resources name no files`);
  }
  if (actions.some((action) => OF_BUCKET.includes(action)) && resources.every((each) => each.includes("/"))) {
    throw notImplemented(`${name}: its actions for the bucket lack the resource arn:aws:s3:::${bucket}`);
  }
  const lists = hasCondition ? listedIn(Condition, name) : actions.includes(LIST) ? [""] : [];
  return { name, actions, files: isForFiles ? prefixes : [], lists };
}

/** A list with exactly this prefix shows all names that begin with it, so both operators allow the same names. */
function listedIn(condition: unknown, statement: string): readonly string[] {
  const { StringEquals, StringLike, ...others } = fieldsOf(condition);
  assertNone(StringEquals && StringLike ? { StringLike } : others, `the Condition of ${statement}`);
  const { "s3:prefix": given, ...keys } = fieldsOf(StringEquals ?? StringLike);
  assertNone(keys, `the Condition of ${statement}`);
  return listOf(given).map((each) => {
    const prefix = StringLike ? String(each).replace(/\*$/, "") : String(each);
    if (!/[*?]|\$\{/.test(prefix)) return prefix;
    throw notImplemented(`${statement}: its s3:prefix is not PREFIX or PREFIX*`);
  });
}

/** Many policies name the bucket itself beside its files. No action for files applies to it. */
function prefixesOf(resource: string, bucket: string, statement: string): readonly string[] {
  const [, path = "", stars] = /^arn:aws[\w-]*:s3:::([^*?]*)(\**)$/.exec(resource) ?? [];
  if (path === bucket) return stars ? [""] : [];
  const hasVariable = path.includes("${");
  if (stars && path.startsWith(`${bucket}/`) && !hasVariable) return [path.slice(bucket.length + 1)];
  throw notImplemented(`${statement}: its resource is not arn:aws:s3:::${bucket}/PREFIX*`);
}

function parsed(text: string): Readonly<Record<string, unknown>> {
  try {
    return fieldsOf(JSON.parse(text));
  } catch (error) {
    if (error instanceof S3Error) throw error;
    throw new S3Error(400, "MalformedPolicy", messageOf(error));
  }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Record<string, unknown>;
  throw new S3Error(400, "MalformedPolicy", "expected an object with fields");
}

function listOf(value: unknown): readonly unknown[] {
  return value === undefined ? [] : Array.isArray(value) ? value : [value];
}

function assertNone(others: object, where: string): void {
  const [other] = Object.keys(others);
  if (other !== undefined) throw notImplemented(`the field ${other} in ${where}`);
}
