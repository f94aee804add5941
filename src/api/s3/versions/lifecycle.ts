import { hash } from "node:crypto";
import { DAY_MS } from "../../../core/limits.ts";
import {
  DAYS_MAX_COUNT,
  endOfUpload,
  expiryByRules,
  isForAllObjects,
  type LifecycleRule,
  RULES_MAX_COUNT,
  type RuleFilter,
} from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { OBJECT_KEY_MAX_BYTES } from "../../../model/metadata/object-key.ts";
import type { MultipartUpload, ObjectVersion } from "../../../model/metadata/object-version.ts";
import { httpDate, isoDate, parseDate } from "../../http/transfer/dates.ts";
import { KEY_MAX_CHARS, OBJECT_TAGS_MAX_COUNT, VALUE_MAX_CHARS } from "../../http/transfer/tag-rules.ts";
import { bodyXml, changeSettings, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument, notImplemented, S3Error } from "../errors.ts";
import { checkCount, checkElements, elementsIn, listOf, malformed, textIn, type XmlElements } from "../xml.ts";

type Elements = Readonly<Record<string, unknown>>;

/** The rule id reported for the bucket's `ttl`, or for an expiry set at upload. */
const TTL_ID = "expiration";

const ID_MAX_CHARS = 255;
/**
 * The limit for `NewerNoncurrentVersions`. Amazon S3 allows 100, but MinIO has no limit, and its rules must be taken
 * over.
 */
const KEPT_MAX_COUNT = 2 ** 31 - 1;

const MINIMUM_SIZE = "x-amz-transition-default-minimum-object-size";
const MINIMUM_SIZES = ["all_storage_classes_128K", "varies_by_storage_class"];

const ACTIONS = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"];
const CONDITIONS = ["Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"];

/** Returns the `x-amz-expiration` header, if the object expires. */
export function expirationOf(object: ObjectVersion, lifecycle: BucketSettings["lifecycle"]): Record<string, string> {
  if (object.expiresMs === null) return {};
  const due = expiryByRules(lifecycle?.rules ?? [], object);
  const id = due && due.atMs === object.expiresMs ? idInHeader(due.id) : TTL_ID;
  return { "x-amz-expiration": `expiry-date="${httpDate(object.expiresMs)}", rule-id="${id}"` };
}

/** Sets the headers that say when a lifecycle rule aborts this multipart upload, if one does. */
export function announceAbort({ context, response }: S3Exchange, upload: MultipartUpload): void {
  const due = endOfUpload(context.objects.buckets.history(upload.bucket).lifecycle?.rules ?? [], upload);
  if (!due) return;
  response.setHeader("x-amz-abort-date", httpDate(due.atMs));
  response.setHeader("x-amz-abort-rule-id", idInHeader(due.id));
}

function idInHeader(id: string): string {
  return id.replaceAll(/[^ !#$&-~]/gu, encodeURIComponent);
}

/** Presents the bucket's `ttl` as a lifecycle rule with a unique id. */
function ruleOfTtl({ ttlSeconds, lifecycle }: BucketSettings): LifecycleRule | null {
  if (ttlSeconds === null) return null;
  const taken = new Set(lifecycle?.rules.map(({ id }) => id));
  let id = TTL_ID;
  for (let number = 2; taken.has(id); number++) id = `${TTL_ID}-${number}`;
  return { id, isEnabled: true, form: "filter", prefix: "", days: Math.ceil((1_000 * ttlSeconds) / DAY_MS) };
}

/** Clients spell an empty filter in their own way when they write a rule back. */
function isWrittenBack(rule: LifecycleRule, ofTtl: LifecycleRule | null): boolean {
  const hasMore = (rule.oldDays ?? rule.uploadDays) !== undefined;
  return rule.id === ofTtl?.id && rule.days === ofTtl.days && isForAllObjects(rule) && !hasMore;
}

export const getLifecycle: Answer = async (exchange) => {
  const settings = await currentSettings(exchange);
  const { lifecycle } = settings;
  const rules = (lifecycle?.rules ?? []).concat(ruleOfTtl(settings) ?? []);
  if (rules.length === 0) throw new S3Error(404, "NoSuchLifecycleConfiguration");
  exchange.response.setHeader(MINIMUM_SIZE, lifecycle?.minimumSize ?? (MINIMUM_SIZES[0] as string));
  sendXml(exchange, "LifecycleConfiguration", { Rule: rules.map(xmlOfRule) });
};

/**
 * Replaces all lifecycle rules and the bucket's `ttl`. If the rule that represents the `ttl` is written back, it stays
 * a `ttl`: a real rule would also delete objects that have a later expiry of their own.
 */
export const putLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  const { request, response } = exchange;
  const minimumSize = String(request.headers[MINIMUM_SIZE] ?? MINIMUM_SIZES[0]);
  if (!MINIMUM_SIZES.includes(minimumSize))
    throw invalidArgument(`${MINIMUM_SIZE}: expected ${MINIMUM_SIZES.join(" or ")}`);
  const body = await bodyXml(exchange, "LifecycleConfiguration");
  checkElements(body, ["Rule"]);
  const given = listOf(body["Rule"]);
  if (given.length === 0) throw malformed();
  const ofTtl = ruleOfTtl(await currentSettings(exchange));
  const mayBeOwn = given.filter((rule) => ofTtl === null || rule["ID"] !== ofTtl.id);
  checkCount(mayBeOwn, RULES_MAX_COUNT, "rules"); // before any rule is parsed
  const all = given.map(lifecycleRuleIn);
  if (new Set(all.map(({ id }) => id)).size < all.length) throw invalidArgument("Rule ID must be unique");
  const rules = all.filter((rule) => !isWrittenBack(rule, ofTtl));
  checkCount(rules, RULES_MAX_COUNT, "rules");
  await changeSettings(exchange, {
    lifecycle: rules.length > 0 ? { rules, minimumSize } : undefined,
    ...(rules.length === all.length && { ttlSeconds: null }),
  });
  response.setHeader(MINIMUM_SIZE, minimumSize);
  sendEmpty(exchange, 200);
};

export const deleteLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  await changeSettings(exchange, {
    lifecycle: undefined,
    ttlSeconds: null,
  });
  sendEmpty(exchange, 204);
};

export function lifecycleRuleIn(rule: Elements, index: number): LifecycleRule {
  const transition = ["Transition", "NoncurrentVersionTransition"].find((name) => rule[name] !== undefined);
  for (const each of listOf(rule["Transition"])) dateIn(each);
  if (transition) throw notImplemented(`${transition} in lifecycle rules: it has one storage class`);
  checkElements(rule, ["ID", "Status", "Prefix", "Filter", ...ACTIONS]);
  const id = textIn(rule["ID"]) || hash("sha1", index + JSON.stringify(rule)).slice(0, 20);
  if (id.length > ID_MAX_CHARS) throw invalidArgument(`ID length should not exceed allowed limit of ${ID_MAX_CHARS}`);
  if (rule["Status"] !== "Enabled" && rule["Status"] !== "Disabled") {
    throw new S3Error(400, "MalformedXML", 'the Status of a rule must be "Enabled" or "Disabled"');
  }
  if (ACTIONS.every((name) => rule[name] === undefined)) {
    throw new S3Error(400, "InvalidRequest", "At least one action needs to be specified in a rule");
  }
  const parsed = { id, isEnabled: rule["Status"] === "Enabled", ...filterIn(rule), ...actionsIn(rule) };
  if (Buffer.byteLength(parsed.prefix ?? "") > OBJECT_KEY_MAX_BYTES) {
    throw invalidArgument(`the prefix of a rule has at most ${OBJECT_KEY_MAX_BYTES} bytes`);
  }
  const needsPrefix = parsed.uploadDays !== undefined || parsed.endsMarkers === true;
  if (needsPrefix && (parsed.tags ?? parsed.aboveBytes ?? parsed.belowBytes) !== undefined) {
    throw new S3Error(
      400,
      "InvalidRequest",
      "rules for unfinished uploads or delete markers can filter only by prefix",
    );
  }
  return parsed;
}

function filterIn(rule: Elements): RuleFilter & Pick<LifecycleRule, "form"> {
  if (rule["Filter"] === undefined) return { form: "rule", prefix: textIn(rule["Prefix"]) };
  const filter = elementsIn(rule["Filter"], [...CONDITIONS, "And"]);
  const names = Object.keys(filter).filter((name) => name !== "#text" && filter[name] !== "");
  // MinIO stores an empty filter beside the prefix of a rule.
  if (rule["Prefix"] && names.length === 0) return { form: "rule", prefix: textIn(rule["Prefix"]) };
  if (rule["Prefix"] || names.length > 1 || Array.isArray(filter["Tag"])) throw malformed();
  const { form, conditions } = conditionsIn(filter, names[0]);
  const tags = tagsIn(conditions);
  const [aboveBytes, belowBytes] = CONDITIONS.slice(2).map((name) =>
    numberIn(conditions, name, 0, Number.MAX_SAFE_INTEGER),
  );
  if (belowBytes !== undefined && belowBytes <= (aboveBytes ?? 0)) {
    throw invalidArgument("ObjectSizeLessThan must be above 0, and above ObjectSizeGreaterThan");
  }
  return {
    form,
    prefix: textIn(conditions["Prefix"]),
    tags: tags.length > 0 ? tags : undefined,
    aboveBytes,
    belowBytes,
  };
}

/** `name` is the filter's only non-empty element. Go clients also send the others, empty. */
function conditionsIn(filter: Elements, name = "And"): Pick<LifecycleRule, "form"> & { conditions: Elements } {
  if (filter["And"] === undefined) return { form: "filter", conditions: filter };
  if (name === "And") return { form: "and", conditions: elementsIn(filter["And"], CONDITIONS) };
  return { form: "filter", conditions: { [name]: filter[name] } };
}

/** Applies the limits of object tags, because a rule beyond them could match no object. */
function tagsIn(conditions: Elements): (readonly [key: string, value: string])[] {
  const given = listOf(conditions["Tag"]);
  const refusal = (what: string) => new S3Error(400, "InvalidRequest", what);
  if (given.length > OBJECT_TAGS_MAX_COUNT) throw refusal(`a rule has at most ${OBJECT_TAGS_MAX_COUNT} tags`);
  const tags = given.map((tag) => {
    const { Key, Value } = elementsIn(tag, ["Key", "Value"]);
    return [textIn(Key) ?? "", textIn(Value) ?? ""] as const;
  });
  if (tags.some(([key]) => key === "") || new Map(tags).size < tags.length) {
    throw refusal("the tags of a rule must have different keys");
  }
  if (tags.every(([key, value]) => key.length <= KEY_MAX_CHARS && value.length <= VALUE_MAX_CHARS)) return tags;
  throw refusal(`the key of a tag has at most ${KEY_MAX_CHARS} characters, and its value at most ${VALUE_MAX_CHARS}`);
}

function actionsIn(rule: Elements) {
  const expiration = elementsIn(rule["Expiration"], ["Days", "Date", "ExpiredObjectDeleteMarker"]);
  const old = elementsIn(rule["NoncurrentVersionExpiration"], ["NoncurrentDays", "NewerNoncurrentVersions"]);
  const uploads = elementsIn(rule["AbortIncompleteMultipartUpload"], ["DaysAfterInitiation"]);
  const markers = textIn(expiration["ExpiredObjectDeleteMarker"]);
  const oldKeptCount = numberIn(old, "NewerNoncurrentVersions", 0, KEPT_MAX_COUNT) || undefined;
  const actions = {
    days: numberIn(expiration, "Days"),
    dateMs: dateIn(expiration),
    endsMarkers: markers === undefined ? undefined : markers === "true",
    oldDays: numberIn(old, "NoncurrentDays") ?? (oldKeptCount === undefined ? undefined : 0),
    oldKeptCount,
    uploadDays: numberIn(uploads, "DaysAfterInitiation"),
  };
  const needed = [actions.days ?? actions.dateMs ?? markers, actions.oldDays, actions.uploadDays];
  const isEmpty = ACTIONS.some((name, i) => rule[name] !== undefined && needed[i] === undefined);
  const ways = [actions.days, actions.dateMs, actions.endsMarkers || undefined].filter((way) => way !== undefined);
  if (isEmpty || ways.length > 1 || !["true", "false", undefined].includes(markers)) throw malformed();
  return actions;
}

function numberIn(parent: Elements, name: string, min = 1, max = DAYS_MAX_COUNT): number | undefined {
  const text = textIn(parent[name])?.trim();
  if (text === undefined) return undefined;
  if (!/^-?\d+$/.test(text)) throw malformed();
  if (Number(text) >= min && Number(text) <= max) return Number(text);
  throw invalidArgument(`'${name}' must be a whole number from ${min} to ${max}`);
}

function dateIn(parent: Elements): number | undefined {
  const text = textIn(parent["Date"])?.trim();
  if (text === undefined) return undefined;
  const ms = /^\d{4}-\d\d-\d\d(T.+)?$/.test(text) ? parseDate(text) : Number.NaN;
  if (ms >= 0 && ms % DAY_MS === 0) return ms;
  throw invalidArgument("'Date' must be at midnight GMT");
}

function xmlOfRule(rule: LifecycleRule): XmlElements {
  const { form, prefix: Prefix, days, dateMs, endsMarkers, oldDays, uploadDays } = rule;
  const Tag = rule.tags?.map(([Key, Value]) => ({ Key, Value }));
  const conditions = { Prefix, Tag, ObjectSizeGreaterThan: rule.aboveBytes, ObjectSizeLessThan: rule.belowBytes };
  const expiration = {
    Date: dateMs === undefined ? undefined : isoDate(dateMs),
    Days: days,
    ExpiredObjectDeleteMarker: endsMarkers,
  };
  return {
    ID: rule.id,
    ...(form === "rule" ? { Prefix } : { Filter: form === "and" ? { And: conditions } : conditions }),
    Status: rule.isEnabled ? "Enabled" : "Disabled",
    Expiration: (days ?? dateMs ?? endsMarkers) === undefined ? undefined : expiration,
    NoncurrentVersionExpiration:
      oldDays === undefined
        ? undefined
        : { NoncurrentDays: oldDays || undefined, NewerNoncurrentVersions: rule.oldKeptCount },
    AbortIncompleteMultipartUpload: uploadDays && { DaysAfterInitiation: uploadDays },
  };
}
