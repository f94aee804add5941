import { hash } from "node:crypto";
import type { FileVersion } from "../../../files/file-version.ts";
import { DAY_MS, expiryByRules, type LifecycleRule, type RuleFilter } from "../../../files/history/rules.ts";
import { httpDate, isoDate } from "../../transfer/dates.ts";
import { bodyXml, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { checkElements, elementsIn, listOf, malformed, textIn, type XmlElements } from "../xml.ts";

type Elements = Readonly<Record<string, unknown>>;

/** Stands for the `ttl` of the bucket, or the expiry of an upload. */
const TTL_ID = "expiration";

const [RULES_MAX_COUNT, ID_MAX_CHARS, KEPT_MAX_COUNT] = [1_000, 255, 100];

/** A thousand years. */
const DAYS_MAX_COUNT = 365_250;

const MINIMUM_SIZE = "x-amz-transition-default-minimum-object-size";
const MINIMUM_SIZES = ["all_storage_classes_128K", "varies_by_storage_class"];

const ACTIONS = ["Expiration", "NoncurrentVersionExpiration", "AbortIncompleteMultipartUpload"];
const CONDITIONS = ["Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"];

/** Returns the header that says when a file expires, or none. */
export function expirationOf({ context }: S3Exchange, file: FileVersion): Record<string, string> {
  if (file.expiresMs === null) return {};
  const due = expiryByRules(context.files.buckets.history(file.bucket).lifecycle?.rules ?? [], file);
  const id = due && due.atMs === file.expiresMs ? due.id.replaceAll(/[^ !#$&-~]/gu, encodeURIComponent) : TTL_ID;
  return { "x-amz-expiration": `expiry-date="${httpDate(file.expiresMs)}", rule-id="${id}"` };
}

export const getLifecycle: Answer = async (exchange) => {
  const { ttlSeconds, lifecycle } = await currentSettings(exchange);
  const days = ttlSeconds && Math.ceil((1_000 * ttlSeconds) / DAY_MS);
  const ofTtl = days ? [{ id: TTL_ID, isEnabled: true, form: "filter", prefix: "", days } as const] : [];
  const rules = [...(lifecycle?.rules ?? []), ...ofTtl];
  if (rules.length === 0) throw new S3Error(404, "NoSuchLifecycleConfiguration");
  exchange.response.setHeader(MINIMUM_SIZE, lifecycle?.minimumSize ?? (MINIMUM_SIZES[0] as string));
  sendXml(exchange, "LifecycleConfiguration", { Rule: rules.map(xmlOfRule) });
};

/** The rules replace all others, and the bucket's `ttl`. */
export const putLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  const { context, request, response } = exchange;
  const minimumSize = String(request.headers[MINIMUM_SIZE] ?? MINIMUM_SIZES[0]);
  if (!MINIMUM_SIZES.includes(minimumSize)) throw invalid(`${MINIMUM_SIZE}: expected ${MINIMUM_SIZES.join(" or ")}`);
  const body = await bodyXml(exchange, "LifecycleConfiguration", { item: "Rule" });
  checkElements(body, ["Rule"]);
  const given = listOf(body["Rule"]);
  if (given.length === 0 || given.length > RULES_MAX_COUNT) throw malformed();
  const rules = given.map(ruleIn);
  if (new Set(rules.map(({ id }) => id)).size < rules.length) throw invalid("Rule ID must be unique");
  await context.files.bucketRequests.set(request.bucket, { lifecycle: { rules, minimumSize }, ttlSeconds: null });
  response.setHeader(MINIMUM_SIZE, minimumSize);
  sendEmpty(exchange, 200);
};

export const deleteLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  await exchange.context.files.bucketRequests.set(exchange.request.bucket, { lifecycle: undefined, ttlSeconds: null });
  sendEmpty(exchange, 204);
};

function ruleIn(rule: Elements, index: number): LifecycleRule {
  const transition = ["Transition", "NoncurrentVersionTransition"].find((name) => rule[name] !== undefined);
  for (const each of listOf(rule["Transition"])) dateIn(each);
  if (transition) throw notImplemented(`${transition} in lifecycle rules: it has one storage class`);
  checkElements(rule, ["ID", "Status", "Prefix", "Filter", ...ACTIONS]);
  const id = textIn(rule["ID"]) || hash("sha1", index + JSON.stringify(rule)).slice(0, 20);
  if (id.length > ID_MAX_CHARS) throw invalid(`ID length should not exceed allowed limit of ${ID_MAX_CHARS}`);
  if (rule["Status"] !== "Enabled" && rule["Status"] !== "Disabled") throw malformed();
  if (ACTIONS.every((name) => rule[name] === undefined)) {
    throw new S3Error(400, "InvalidRequest", "At least one action needs to be specified in a rule");
  }
  const parsed = { id, isEnabled: rule["Status"] === "Enabled", ...filterIn(rule), ...actionsIn(rule) };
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
  if (rule["Prefix"] || names.length > 1 || Array.isArray(filter["Tag"])) throw malformed();
  const form = filter["And"] === undefined ? "filter" : "and";
  const conditions = form === "and" ? elementsIn(filter["And"], CONDITIONS) : filter;
  const tags = listOf(conditions["Tag"]).map((tag) => [textIn(tag["Key"]) ?? "", textIn(tag["Value"]) ?? ""] as const);
  if (tags.some(([key]) => key === "") || new Map(tags).size < tags.length) {
    throw new S3Error(400, "InvalidRequest", "each tag of a rule needs a key of its own");
  }
  const [aboveBytes, belowBytes] = CONDITIONS.slice(2).map((name) =>
    numberIn(conditions, name, 0, Number.MAX_SAFE_INTEGER),
  );
  if (belowBytes !== undefined && belowBytes <= (aboveBytes ?? 0)) {
    throw invalid("ObjectSizeLessThan must be above 0, and above ObjectSizeGreaterThan");
  }
  return {
    form,
    prefix: textIn(conditions["Prefix"]),
    tags: tags.length > 0 ? tags : undefined,
    aboveBytes,
    belowBytes,
  };
}

function actionsIn(rule: Elements) {
  const expiration = elementsIn(rule["Expiration"], ["Days", "Date", "ExpiredObjectDeleteMarker"]);
  const old = elementsIn(rule["NoncurrentVersionExpiration"], ["NoncurrentDays", "NewerNoncurrentVersions"]);
  const uploads = elementsIn(rule["AbortIncompleteMultipartUpload"], ["DaysAfterInitiation"]);
  const markers = textIn(expiration["ExpiredObjectDeleteMarker"]);
  const actions = {
    days: numberIn(expiration, "Days"),
    dateMs: dateIn(expiration),
    endsMarkers: markers === undefined ? undefined : markers === "true",
    oldDays: numberIn(old, "NoncurrentDays"),
    oldKeptCount: numberIn(old, "NewerNoncurrentVersions", 1, KEPT_MAX_COUNT),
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
  throw invalid(`'${name}' must be a whole number from ${min} to ${max}`);
}

function dateIn(parent: Elements): number | undefined {
  const text = textIn(parent["Date"])?.trim();
  if (text === undefined) return undefined;
  const ms = /^\d{4}-\d\d-\d\d(T.*(Z|[+-]\d\d:\d\d))?$/.test(text) ? Date.parse(text) : Number.NaN;
  if (ms >= 0 && ms % DAY_MS === 0) return ms;
  throw invalid("'Date' must be at midnight GMT");
}

function invalid(what: string): S3Error {
  return new S3Error(400, "InvalidArgument", what);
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
    NoncurrentVersionExpiration: oldDays && { NoncurrentDays: oldDays, NewerNoncurrentVersions: rule.oldKeptCount },
    AbortIncompleteMultipartUpload: uploadDays && { DaysAfterInitiation: uploadDays },
  };
}
