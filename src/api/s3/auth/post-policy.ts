import { createHmac } from "node:crypto";
import { parseDate } from "../../http/transfer/dates.ts";
import { denied, invalidArgument, S3Error } from "../errors.ts";
import { parseCredential } from "./credentials.ts";
import { isEqualSignature, type Signature } from "./signature.ts";
import { SigningKeys } from "./signing-key.ts";

/** The fields of an HTML form, by their names in lower case. */
export type Fields = ReadonlyMap<string, string>;

export interface SizeRange {
  readonly minBytes: number;
  readonly maxBytes: number;
}

/** Fields that a POST policy need not mention. */
const FREE = /^(x-amz-signature|signature|awsaccesskeyid|policy|x-ignore-.*)$/;
const SIGNED = ["policy", "x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"];
const ALGORITHM = "AWS4-HMAC-SHA256";
const WITH_DAY = /^\d{4}-\d\d-\d\d|\d\d:\d\d/;
const KEYS = new SigningKeys();

/** Verifies a POST policy's signature. Null for an anonymous form. `secretOf` throws for an unknown access key. */
export function verifyForm(fields: Fields, secretOf: (accessKey: string) => string): Signature | null {
  const policy = fields.get("policy") ?? "";
  const credential = fields.get("x-amz-credential");
  const old = fields.get("awsaccesskeyid"); // boto3 still signs forms with SigV2
  if (credential === undefined && old === undefined && !fields.has("x-amz-signature")) return null;
  const missing = (old === undefined ? SIGNED : ["policy", "signature"]).find((name) => !fields.has(name));
  if (missing) throw invalidArgument(`the field ${missing} is missing in the form`);
  if (credential === undefined) {
    const accessKey = old as string;
    const expected = createHmac("sha1", secretOf(accessKey)).update(policy).digest("base64");
    return checked(accessKey, expected, fields.get("signature"));
  }
  if (fields.get("x-amz-algorithm") !== ALGORITHM) throw invalidArgument(`x-amz-algorithm: expected ${ALGORITHM}`);
  const malformed = (what: string) => invalidArgument(`x-amz-credential: ${what}`);
  const date = fields.get("x-amz-date") ?? "";
  const { accessKey, region } = parseCredential(credential, date, malformed);
  const sign = KEYS.of(secretOf(accessKey), date.slice(0, 8), region);
  return checked(accessKey, sign(policy), fields.get("x-amz-signature"));
}

function checked(accessKey: string, expected: string, given = ""): Signature {
  if (isEqualSignature(expected, given)) return { accessKey, chunks: null };
  throw new S3Error(403, "SignatureDoesNotMatch", "the signature belongs to another policy");
}

/** Throws unless the POST policy allows all fields. Returns the allowed range of the object size. */
export function checkPolicy(fields: Fields, nowMs: number): SizeRange {
  const text = fields.get("policy");
  const any = { minBytes: 0, maxBytes: Number.POSITIVE_INFINITY };
  if (text === undefined) return any;
  const { expiration, conditions } = parsed(text);
  const expiresMs = WITH_DAY.test(expiration) ? parseDate(expiration) : Number.NaN;
  if (Number.isNaN(expiresMs)) throw malformed("expiration must be a time such as 2030-01-31T12:00:00Z");
  if (expiresMs <= nowMs) throw refused("Policy expired.");
  const allowed = new Set<string>();
  let range = any;
  for (const condition of conditions.flatMap(normalised)) {
    const [operator, name, value] = condition;
    if (operator === "content-length-range") {
      range = narrowed(range, Number(name), Number(value));
      continue;
    }
    const field = String(name).replace(/^\$/, "").toLowerCase();
    if (!isMet(condition, field, fields.get(field) ?? "")) {
      throw refused(`Policy Condition failed: [${condition.map((each) => JSON.stringify(each)).join(", ")}]`);
    }
    allowed.add(field);
  }
  const extra = [...fields.keys()].filter((name) => !FREE.test(name) && !allowed.has(name));
  if (extra.length > 0) throw refused(`Extra input fields: ${extra.join(", ")}`);
  return range;
}

function narrowed(range: SizeRange, minBytes: number, maxBytes: number): SizeRange {
  if (!(minBytes >= 0 && maxBytes >= minBytes)) throw malformed("content-length-range needs two numbers");
  return { minBytes: Math.max(minBytes, range.minBytes), maxBytes: Math.min(maxBytes, range.maxBytes) };
}

function isMet([operator, , value]: readonly unknown[], field: string, given: string): boolean {
  if (operator === "eq") return given === value;
  if (operator !== "starts-with") throw malformed(`the operator ${operator} is unknown`);
  // Of several types, browsers use the last one.
  const texts = field === "content-type" ? given.split(/ *, */) : [given];
  return texts.every((text) => text.startsWith(String(value)));
}

function parsed(text: string): { expiration: string; conditions: readonly unknown[] } {
  try {
    const { expiration, conditions } = JSON.parse(asJson(Buffer.from(text, "base64").toString("utf8")));
    if (typeof expiration === "string" && Array.isArray(conditions)) return { expiration, conditions };
  } catch (_notJson) {
    throw malformed("it is not base64-encoded JSON");
  }
  throw malformed("expiration or conditions are missing");
}

/** Converts a POST policy to JSON. Policies allow two escape sequences that JSON lacks. */
function asJson(text: string): string {
  return text.replaceAll(/\\./g, (pair) => {
    if (pair === "\\$") return "$";
    return pair === "\\v" ? "\\u000b" : pair;
  });
}

/** `{"acl": "private"}` is short for `["eq", "$acl", "private"]`. */
function normalised(condition: unknown): (readonly unknown[])[] {
  if (Array.isArray(condition) && condition.length === 3) {
    return [[String(condition[0]).toLowerCase(), condition[1], condition[2]]];
  }
  if (
    typeof condition !== "object" ||
    condition === null ||
    Array.isArray(condition) ||
    Object.keys(condition).length === 0
  ) {
    throw malformed(`the condition ${JSON.stringify(condition)}`);
  }
  return Object.entries(condition).map(([name, value]) => ["eq", `$${name}`, value]);
}

function malformed(what: string): S3Error {
  return new S3Error(400, "InvalidPolicyDocument", what);
}

function refused(why: string): S3Error {
  return denied(`Invalid according to Policy: ${why}`);
}
