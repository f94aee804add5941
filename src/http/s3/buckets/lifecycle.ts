import { httpDate } from "../../transfer/dates.ts";
import { type Answer, sendEmpty, sendXml } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { checkElements, listOf, malformed } from "../xml.ts";
import { bodyXml, currentSettings, mustExist } from "./buckets.ts";

const DAY_SECONDS = 86_400;
const RULE_ID = "expiration";

export const EXPIRATION = "x-amz-expiration";

/** The header that says when a file expires. */
export function expirationOf(expiresMs: number): string {
  return `expiry-date="${httpDate(expiresMs)}", rule-id="${RULE_ID}"`;
}

export const getLifecycle: Answer = async (exchange) => {
  const { ttlSeconds } = await currentSettings(exchange);
  if (ttlSeconds === null) {
    throw new S3Error(404, "NoSuchLifecycleConfiguration");
  }
  const Days = Math.ceil(ttlSeconds / DAY_SECONDS);
  const rule = { ID: RULE_ID, Status: "Enabled", Filter: { Prefix: "" }, Expiration: { Days } };
  sendXml(exchange, "LifecycleConfiguration", { Rule: rule });
};

/** Elements that change nothing: files have one version, and unfinished uploads end after a day. */
const WITHOUT_EFFECT = ["AbortIncompleteMultipartUpload", "NoncurrentVersionExpiration", "NoncurrentVersionTransition"];

/** Supports one rule: all files expire some days after their upload. */
export const putLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  const { context, request } = exchange;
  const body = await bodyXml(exchange, "LifecycleConfiguration");
  checkElements(body, ["Rule"]);
  const [rule, ...more] = listOf(body["Rule"]);
  if (!rule) throw malformed();
  if (more.length > 0) throw notImplemented("several lifecycle rules for a bucket");
  checkElements(rule, ["ID", "Status", "Prefix", "Filter", "Expiration", ...WITHOUT_EFFECT]);
  const [filter = {}, expiration = {}] = ["Filter", "Expiration"].map((name) => elementsIn(rule[name]));
  checkElements(filter, ["Prefix"]);
  checkElements(expiration, ["Days"]);
  if (rule["Prefix"] || filter["Prefix"]) throw notImplemented("lifecycle rules for a prefix");
  const days = Number(expiration["Days"]);
  if (!Number.isInteger(days) || days <= 0) throw notImplemented("lifecycle rules without an expiration in days");
  if (rule["Status"] !== "Enabled" && rule["Status"] !== "Disabled") throw malformed();
  const ttlSeconds = rule["Status"] === "Enabled" ? days * DAY_SECONDS : null;
  await context.files.bucketRequests.set(request.bucket, { ttlSeconds });
  sendEmpty(exchange, 200);
};

/** An element without others may be text, such as a line end. */
function elementsIn(value: unknown): Readonly<Record<string, unknown>> {
  const [elements = {}, ...more] = listOf(typeof value === "string" && value.trim() === "" ? undefined : value);
  if (more.length > 0) throw malformed();
  return elements;
}

export const deleteLifecycle: Answer = async (exchange) => {
  await mustExist(exchange);
  await exchange.context.files.bucketRequests.set(exchange.request.bucket, { ttlSeconds: null });
  sendEmpty(exchange, 204);
};
