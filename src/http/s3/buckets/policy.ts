import { messageOf } from "../../../core/errors.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { bodyText, currentSettings, mustExist } from "./buckets.ts";

/** As in S3. */
const POLICY_MAX_BYTES = 20_480;

const READ = ["s3:getobject", "s3:getobjectversion"];

/**
 * Supports policies that let everybody read files by their names: all of the bucket, or those below
 * prefixes. Others are refused by naming the statement.
 */
export const putPolicy: Answer = async (exchange) => {
  await mustExist(exchange);
  const { context, request } = exchange;
  const text = await bodyText(exchange, POLICY_MAX_BYTES);
  const publicPrefixes = prefixesIn(text, request.bucket);
  await context.files.bucketRequests.set(request.bucket, { policy: text, publicPrefixes });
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

async function policyOf(exchange: S3Exchange): Promise<string> {
  const { policy } = await currentSettings(exchange);
  if (policy !== null) return policy;
  throw new S3Error(404, "NoSuchBucketPolicy");
}

function prefixesIn(text: string, bucket: string): readonly string[] {
  const { Version: _version, Id: _id, Statement, ...others } = parsed(text);
  assertNone(others, "the policy");
  const statements = listOf(Statement);
  if (statements.length === 0) throw new S3Error(400, "MalformedPolicy", "the policy has no statements");
  const grants = statements.map((statement, i) => grantOf(statement, bucket, i + 1));
  const prefixes = grants.flatMap((grant) => (grant.isForFiles ? grant.prefixes : []));
  // Reading versions is possible only where the files are public.
  const other = grants.find((grant) => !grant.prefixes.every((its) => prefixes.some((each) => its.startsWith(each))));
  if (other) throw notImplemented(`${other.name}: its actions lack s3:GetObject`);
  return prefixes;
}

/** What a statement lets everybody read. */
interface Grant {
  readonly name: string;
  readonly prefixes: readonly string[];
  /** False if it has only s3:GetObjectVersion. */
  readonly isForFiles: boolean;
}

function grantOf(statement: unknown, bucket: string, number: number): Grant {
  const { Sid, Effect, Principal, Action, Resource, Condition = {}, ...others } = fieldsOf(statement);
  const name = `the statement ${Sid ? `"${Sid}"` : number}`;
  assertNone(Object.keys(fieldsOf(Condition)).length === 0 ? others : { Condition }, name);
  if (Effect !== "Allow") throw notImplemented(`${name}: its effect is not "Allow"`);
  const principals = listOf(
    typeof Principal === "string" || Array.isArray(Principal) ? Principal : fieldsOf(Principal)["AWS"],
  );
  if (!principals.includes("*")) {
    throw notImplemented(`${name}: its principal is not "*". Access keys decide about single users (docs/access.md)`);
  }
  const action = listOf(Action).find((each) => !READ.includes(String(each).toLowerCase()));
  if (action !== undefined) {
    throw notImplemented(`${name}: everybody can only get s3:GetObject, not ${action}`);
  }
  const prefixes = listOf(Resource).flatMap((resource) => prefixesOf(String(resource), bucket, name));
  if (prefixes.length === 0) throw new S3Error(400, "MalformedPolicy", `${name}: its resources name no files`);
  return { name, prefixes, isForFiles: listOf(Action).some((each) => String(each).toLowerCase() === "s3:getobject") };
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
