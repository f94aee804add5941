/** Parses IAM policy documents. Nothing that could restrict a request is ignored. */
import { CaskError, messageOf } from "../../core/errors.ts";
import { ACTIONS, type Action, includedIn } from "./actions.ts";
import type { Condition, Statement } from "./evaluate.ts";
import { Pattern } from "./pattern.ts";

/** Amazon S3's limit for bucket policies. */
export const POLICY_MAX_BYTES = 20_480;

/** The limit on the total `Pattern.cost` of a policy. */
export const COST_MAX = 64;

const OF_S3 = ACTIONS.filter((action) => action.startsWith("s3:"));

/** No policy allows anything of these services, so their Deny changes nothing. Any other may be a mistyped `s3:`. */
const OTHER_SERVICE = /^(kms|admin|iam):/i;

const STRING_CONDITION_KEYS = new Map<string, Condition["conditionKey"]>([
  ["s3:prefix", "prefix"],
  ["s3:delimiter", "delimiter"],
  ["s3:x-amz-acl", "acl"],
  ["s3:x-amz-server-side-encryption", "encryption"],
  ["s3:x-amz-server-side-encryption-customer-algorithm", "customerAlgorithm"],
]);

type Fields = Readonly<Record<string, unknown>>;

/**
 * Throws BAD_REQUEST, naming what is not understood. `source` is for labels: "the policy x". With `checkOfBucket`, the
 * text is a bucket policy, whose statements have a principal.
 */
export function readPolicy(text: string, source: string, checkOfBucket?: (statement: Statement) => void): Statement[] {
  if (Buffer.byteLength(text) > POLICY_MAX_BYTES) throw refusal(`a policy has at most ${POLICY_MAX_BYTES} bytes`);
  const { Version = "2012-10-17", Id: _id, Statement: given = [], ...others } = fieldsOf(parsed(text), "the policy");
  assertNone(others);
  // Stored bucket policies may have any Version.
  if (!checkOfBucket && Version !== "2012-10-17" && Version !== "2008-10-17")
    throw refusal("Version: expected 2012-10-17");
  const listed: unknown[] = [given].flat();
  if (listed.length === 0) throw refusal("the policy has no statements");
  const statements = listed.flatMap((each, i) => {
    const { Sid, ...fields } = fieldsOf(each, "Statement");
    const name = `the statement ${Sid ? shown(Sid) : i + 1}`;
    try {
      const statement = statementOf(checkOfBucket ? withoutPrincipal(fields) : fields, `${name} of ${source}`);
      if (statement) checkOfBucket?.(statement);
      return statement ?? [];
    } catch (error) {
      throw refusal(`${name}: ${messageOf(error)}`);
    }
  });
  const patterns = statements.flatMap((each) => [
    ...each.resources,
    ...(each.conditions ?? []).flatMap(({ values }) => values),
  ]);
  if (patterns.reduce((sum, { cost }) => sum + cost, 0) <= COST_MAX) return statements;
  throw refusal(
    `a policy has at most ${COST_MAX} patterns with ? or an inner *; each further 32 characters count as another`,
  );
}

/** Stands for a policy that is missing or can't be read, because that may have had a Deny. */
export function denyAll(label: string): Statement {
  return { label, denies: true, actions: new Set(ACTIONS), resources: [Pattern.prefix("")] };
}

function parsed(text: string): unknown {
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

function withoutPrincipal({ Principal, ...fields }: Fields): Fields {
  if ("NotPrincipal" in fields) throw refusal('the field "NotPrincipal" is not supported');
  if ([(Principal as Fields | undefined)?.["AWS"] ?? Principal].flat().includes("*")) return fields;
  throw refusal('its Principal is not "*". For single users, attach a policy to their access keys');
}

/** Returns null for a statement that is only for other services. */
function statementOf({ Effect, Action, Resource, Condition = {}, ...others }: Fields, label: string): Statement | null {
  assertNone(others);
  if (Effect !== "Allow" && Effect !== "Deny") throw refusal('Effect: expected "Allow" or "Deny"');
  const denies = Effect === "Deny";
  const isSkipped = (name: string) => (denies ? OTHER_SERVICE : /^(?!s3:)[\w-]+:/i).test(name);
  const all = textsOf(Action, "Action");
  const named = all.filter((name) => !isSkipped(name));
  if (named.length === 0) return null;
  const actions = new Set(named.flatMap((name) => actionsOf(name, denies)));
  const skippedServices = new Set(all.filter(isSkipped).map((name) => name.split(":")[0]));
  const resources = textsOf(Resource, "Resource")
    .filter((arn) => !skippedServices.has(arn.split(":")[2]))
    .map(resourceOf);
  const conditions = Object.entries(fieldsOf(Condition, "Condition")).flatMap(([operator, given]) => {
    const keys = Object.entries(fieldsOf(given, shown(operator)));
    if (keys.length === 0) throw refusal(`the condition ${shown(operator)} is empty`);
    return keys.map(([key, values]) => conditionOf(operator, key, values));
  });
  return { label, denies, actions, resources, conditions };
}

function actionsOf(name: string, denies: boolean): Action[] {
  const pattern = Pattern.read(name.toLowerCase());
  const found = OF_S3.filter((action) => pattern.matches(action.toLowerCase()));
  if (denies && found.length === 0) throw refusal(`the action ${shown(name)} is unknown`);
  return found.flatMap((action) => includedIn(action, denies));
}

function resourceOf(arn: string): Pattern {
  const path = arn === "*" ? arn : /^arn:aws[\w-]*:s3:::([^/].*)$/s.exec(arn)?.[1];
  if (path === undefined) throw refusal(`the resource ${shown(arn)} does not begin with arn:aws:s3:::BUCKET`);
  return Pattern.read(path);
}

function conditionOf(operator: string, key: string, given: unknown): Condition {
  const [known, not, kind] = /^(?:String(Not)?(Equals|Like)|Null|Bool)$/.exec(operator) ?? [];
  if (!known) throw refusal(`the condition ${shown(operator)} is not supported`);
  const name = key.toLowerCase();
  const conditionKey =
    operator === "Bool" ? name === "aws:securetransport" && "isSecure" : STRING_CONDITION_KEYS.get(name);
  if (!conditionKey) throw refusal(`the condition ${operator} on ${shown(key)} is not supported`);
  const texts = textsOf(
    [given].flat().map((each) => (typeof each === "object" ? each : String(each))),
    key,
  );
  if (!kind && !texts.every((each) => /^(true|false)$/i.test(each))) throw refusal(`${key}: expected true or false`);
  const values = texts.map((each) => (kind ? Pattern.read(each, kind === "Like") : Pattern.exact(each.toLowerCase())));
  return { conditionKey, test: operator === "Null" ? "absent" : not ? "differs" : "matches", values };
}

function fieldsOf(value: unknown, what: string): Fields {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value as Fields;
  throw refusal(`${what}: expected an object with fields`);
}

function textsOf(value: unknown, what: string): string[] {
  const all = [value].flat();
  if (all.length > 0 && all.every((each) => typeof each === "string")) return all;
  throw refusal(`${what}: expected a text, or a list of texts`);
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
