import { CaskError } from "../../../core/errors.ts";
import type { CorsRule } from "../../../model/buckets/setting-values.ts";
import { BLOCKS, OWNERSHIPS, type PublicAccessBlock } from "../../../model/buckets/setting-values.ts";
import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import { POLICY_MAX_BYTES } from "../../../model/iam/policy/document.ts";
import { assertKnown } from "../../http/transfer/responses.ts";
import { BUCKET_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { shownPolicy } from "../../serving/rules/bucket-access.ts";
import { problemOfRules, RULES_MAX_COUNT } from "../../serving/rules/cors-rules.ts";
import { ALGORITHM, KMS } from "../../serving/rules/encryption.ts";
import { tagsOf } from "../../serving/rules/tags.ts";
import { checkTagRows, indented, tagFields } from "../controls.ts";
import { checkTypedPath } from "../typed-paths.ts";

/** Each topic has a form of its own, so that saving one leaves the others as they are. */
export type SimpleTopic = "access" | "block" | "ownership" | "tags" | "expiry" | "quota" | "cache" | "cors";

/** Maps unit names to their sizes. The first unit is preselected for an empty field. */
export type Units = ReadonlyMap<string, number>;
export const TIME_UNITS: Units = new Map(Object.entries({ days: 86_400, hours: 3_600, minutes: 60, seconds: 1 }));
export const BYTE_UNITS: Units = new Map(Object.entries({ GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 }));

/** Each CORS rule has these fields once, in the order of the rules. Its methods are in `methods<index>`. */
const RULE_FIELDS = ["id", "origins", "headers", "exposed", "max_age"];

/** Returns what the forms show for these settings. */
export function fieldsOf(settings: BucketSettings): URLSearchParams {
  const { ttlSeconds, quotaBytes, maxBytes, cors, policy, ownership, isEncrypted, kmsKeyId } = settings;
  const retention = settings.objectLock?.byDefault;
  const fields = new URLSearchParams({
    ...(policy && { policy: indented(shownPolicy(policy)) }),
    ...(ownership && { ownership }),
    ...(isEncrypted && { algorithm: kmsKeyId === undefined ? ALGORITHM : KMS, key_id: kmsKeyId ?? "" }),
    ...(retention && {
      mode: retention.mode,
      period: `${retention.years ?? retention.days}`,
      period_unit: retention.years ? "years" : "days",
    }),
    ...amountFields("ttl", ttlSeconds, TIME_UNITS),
    ...amountFields("quota", quotaBytes, BYTE_UNITS),
    ...amountFields("max", maxBytes, BYTE_UNITS),
  });
  for (const [i, { id = "", origins, methods, headers, exposed, maxAgeSeconds }] of cors.entries()) {
    const values = [id, origins.join(" "), headers.join(" "), exposed.join(" "), `${maxAgeSeconds ?? ""}`];
    for (const [at, name] of RULE_FIELDS.entries()) fields.append(name, values[at] ?? "");
    for (const method of methods) fields.append(`methods${i}`, method);
  }
  for (const name of BLOCKS) if (settings.publicAccessBlock?.[name]) fields.append("block", name);
  for (const [key, value] of Object.entries(settings.tags ?? {})) {
    fields.append("tag", key);
    fields.append("value", value);
  }
  return fields;
}

/** Returns the form fields for an amount, in the largest unit that shows it exactly. */
function amountFields(name: string, value: number | null, units: Units): Record<string, string> {
  if (value === null) return {};
  const [unit = "", size = 1] = [...units].find(([, each]) => value % each === 0) ?? [];
  return { [name]: `${value / size}`, [`${name}_unit`]: unit };
}

/** Returns the settings that a form asks for. Throws BAD_REQUEST, or an S3Error. */
export function changesIn(
  topic: SimpleTopic,
  fields: URLSearchParams,
  bucket: string,
  former = DEFAULTS,
): Partial<BucketSettings> {
  if (topic === "access") return accessIn(fields, bucket, former);
  if (topic === "block") return blockIn(fields);
  if (topic === "ownership") return ownershipIn(fields);
  if (topic === "tags") return tagsIn(fields, former);
  if (topic === "cors") return { cors: rulesIn(fields) };
  if (topic === "expiry") return { ttlSeconds: amountIn(fields, "ttl", TIME_UNITS) };
  if (topic === "quota") return { quotaBytes: amountIn(fields, "quota", BYTE_UNITS) };
  return { maxBytes: amountIn(fields, "max", BYTE_UNITS) };
}

function blockIn(fields: URLSearchParams): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["block"]);
  if (fields.getAll("block").some((name) => !BLOCKS.some((each) => each === name)))
    throw invalid(`block: expected ${BLOCKS.join(", ")}`);
  const flags = Object.fromEntries(BLOCKS.map((name) => [name, fields.has("block", name)])) as PublicAccessBlock;
  return { publicAccessBlock: fields.has("block") ? flags : undefined };
}

function ownershipIn(fields: URLSearchParams): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["ownership"]);
  const ownership = OWNERSHIPS.find((each) => fields.has("ownership", each));
  if (ownership || fields.has("ownership", "")) return { ownership };
  throw invalid(`ownership: expected one of ${OWNERSHIPS.join(", ")}`);
}

function tagsIn(fields: URLSearchParams, former: BucketSettings): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["tag", "value"]);
  checkTagRows(fields, Object.keys(former.tags ?? {}).length);
  const pairs = tagFields(fields);
  return { tags: pairs.length > 0 ? tagsOf(pairs, BUCKET_TAGS_MAX_COUNT) : null };
}

function amountIn(fields: URLSearchParams, name: string, units: Units): number | null {
  assertKnown("field", fields.keys(), [name, `${name}_unit`]);
  const text = fields.get(name) ?? "";
  const unit = fields.get(`${name}_unit`) ?? "";
  if (text === "") return null;
  const value = Math.round(Number(text) * (units.get(unit) ?? Number.NaN));
  if (Number.isSafeInteger(value) && value > 0) return value;
  throw invalid(`${text} ${unit} is not possible: enter a number above 0, or leave the field empty`);
}

function accessIn(fields: URLSearchParams, bucket: string, former: BucketSettings): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["public", "prefixes"]);
  const choice = fields.get("public");
  if (choice === "none") return { acl: "private", publicPrefixes: [], policy: null };
  if (choice === "all") return { acl: "public-read", publicPrefixes: [], policy: null };
  if (choice !== "some") throw invalid("choose which objects are public: none, all or some");
  const publicPrefixes = (fields.get("prefixes") ?? "").split(/\r?\n/).filter((line) => line.trim() !== "");
  if (publicPrefixes.length === 0 || publicPrefixes.some((prefix) => /[*?]/.test(prefix))) {
    throw invalid("enter the public prefixes, without * and ?");
  }
  for (const prefix of publicPrefixes) if (!former.publicPrefixes.includes(prefix)) checkFolder(prefix);
  // S3 clients see the same setting as a policy.
  const Resource = publicPrefixes.map(
    (prefix) => `arn:aws:s3:::${bucket}/${prefix.replaceAll(/\$(?=\{)/g, "$${$$}")}*`,
  );
  const Statement = [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource }];
  const policy = JSON.stringify({ Version: "2012-10-17", Statement });
  if (Buffer.byteLength(policy) > POLICY_MAX_BYTES) throw invalid("there are too many prefixes");
  return { acl: "private", publicPrefixes, policy };
}

/** Without its slash, a public prefix would also open the folders and objects whose names begin with it. */
function checkFolder(prefix: string): void {
  checkTypedPath(prefix);
  if (prefix.endsWith("/")) return;
  throw invalid(
    `public prefixes end with a slash: write ${prefix}/, because ${prefix} would also open ${prefix}-secret/. ` +
      "For other prefixes, edit the bucket policy",
  );
}

/** Returns an origin as browsers send it: in lower case, and without the default port. */
function normalOrigin(origin: string): string {
  const url = /^https?:\/\/[^*]*$/i.test(origin) ? URL.parse(origin) : null;
  if (url) return url.origin;
  return origin
    .toLowerCase()
    .replace(/^(https:.*):443$/, "$1")
    .replace(/^(http:.*):80$/, "$1");
}

/**
 * Returns the fields of each CORS rule with an origin or a method. Reads one rule beyond the limit, so that an excess
 * is noticed.
 */
export function ruleFields(fields: URLSearchParams) {
  const columns = RULE_FIELDS.map((name) => fields.getAll(name));
  return fields
    .getAll("origins")
    .slice(0, RULES_MAX_COUNT + 1)
    .flatMap((_, i) => {
      const [id = "", origins = "", headers = "", exposed = "", maxAge = ""] = columns.map((column) => column[i]);
      const methods = fields.getAll(`methods${i}`);
      const isUsed = (origins !== "" || methods.length > 0) && !fields.has("remove", `${i}`);
      return isUsed ? [{ id, origins, methods, headers, exposed, maxAge }] : [];
    });
}

function rulesIn(fields: URLSearchParams): CorsRule[] {
  assertKnown(
    "field",
    [...fields.keys()].filter((name) => !/^methods\d+$/.test(name)),
    [...RULE_FIELDS, "remove"],
  );
  const splitList = (text: string) => text.split(/[\s,]+/).filter((word) => word !== "");
  const rules = ruleFields(fields).map(({ id, origins, methods, headers, exposed, maxAge }) => {
    if (!/^\d{0,9}$/.test(maxAge)) throw invalid(`${maxAge} is not a number of seconds`);
    // An Origin header has only a scheme, host and port, so a rule with anything else would never apply.
    const site = splitList(origins).find((each) => !/^(null|[^/]*\*[^/]*|[^/]+:\/\/[^/]+)$/.test(each));
    if (site !== undefined)
      throw invalid(`${site} is not an origin: write it like https://example.com, without a path`);
    const lists = {
      origins: splitList(origins).map(normalOrigin),
      methods,
      headers: splitList(headers),
      exposed: splitList(exposed),
    };
    return { id: id || undefined, ...lists, maxAgeSeconds: maxAge === "" ? undefined : Number(maxAge) };
  });
  const problem = problemOfRules(rules);
  if (problem !== null) throw invalid(problem);
  return rules;
}

function invalid(message: string): CaskError {
  return new CaskError("BAD_REQUEST", message);
}
