import type { EventRule } from "../../../model/metadata/store/events/event.ts";
import { checkAddedRules, checkEventRules, EVENT_RULES_MAX_COUNT } from "../../serving/rules/notifications.ts";
import { bodyXml, changeSettings, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument } from "../errors.ts";
import { checkCount, checkElements, elementsIn, listOf, textIn } from "../xml.ts";

/** Terraform accepts only Amazon's form of an ARN: the partition `aws`, and no name in the place of the account. */
const ARNS = [/^arn:(?:minio|cask):sqs:[\w-]{0,64}:([^:]+):webhook$/, /^arn:aws:sqs:[\w-]{0,64}:\d{0,12}:([^:]+)$/];

export const getNotification: Answer = async (exchange) => {
  const { eventRules = [] } = await currentSettings(exchange);
  const QueueConfiguration = eventRules.map(({ id, arn, events, prefix, suffix }) => {
    const FilterRule = Object.entries({ prefix, suffix }).flatMap(([Name, Value]) => (Value ? { Name, Value } : []));
    return { Id: id, Queue: arn, Event: events, Filter: FilterRule.length > 0 ? { S3Key: { FilterRule } } : undefined };
  });
  sendXml(exchange, "NotificationConfiguration", { QueueConfiguration });
};

export const putNotification: Answer = async (exchange) => {
  await mustExist(exchange);
  const { log } = exchange.context;
  const { bucket } = exchange.request;
  const rules = eventRulesIn(await bodyXml(exchange, "NotificationConfiguration"));
  const silent = checkAddedRules(exchange.context, bucket, rules);
  await changeSettings(exchange, { eventRules: rules.length > 0 ? rules : undefined });
  if (silent)
    log.info({ bucket }, `a rule of ${bucket} asks for ${silent}, but reads produce no events: see CASK_AUDIT_LOG`);
  sendEmpty(exchange, 200);
};

export function eventRulesIn(body: Readonly<Record<string, unknown>>): EventRule[] {
  checkElements(body, ["QueueConfiguration"]);
  const given = listOf(body["QueueConfiguration"]);
  checkCount(given, EVENT_RULES_MAX_COUNT, "rules");
  const rules = given.map(ruleIn);
  checkEventRules(rules);
  return rules;
}

function ruleIn(element: Readonly<Record<string, unknown>>): EventRule {
  checkElements(element, ["Id", "Queue", "Event", "Filter"]);
  const id = textIn(element["Id"]) ?? "";
  const arn = textIn(element["Queue"])?.trim() ?? "";
  const events = [...new Set([element["Event"] ?? []].flat().map((each) => textIn(each)?.trim() ?? ""))];
  const target = ARNS.map((form) => form.exec(arn)?.[1]).find(Boolean) ?? "";
  return { id, arn, target, events, ...filterIn(element["Filter"]) };
}

function filterIn(filter: unknown): Pick<EventRule, "prefix" | "suffix"> {
  const found = new Map<string, string>();
  for (const rule of listOf(elementsIn(elementsIn(filter, ["S3Key"])["S3Key"], ["FilterRule"])["FilterRule"])) {
    checkElements(rule, ["Name", "Value"]);
    const name = textIn(rule["Name"])?.toLowerCase();
    const value = textIn(rule["Value"]) ?? "";
    if (name !== "prefix" && name !== "suffix")
      throw invalidArgument("filter rule name must be either prefix or suffix");
    if (found.has(name)) throw invalidArgument(`Cannot specify more than one ${name} rule in a filter.`);
    found.set(name, value);
  }
  return { prefix: found.get("prefix") ?? "", suffix: found.get("suffix") ?? "" };
}
