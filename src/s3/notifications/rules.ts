import { OBJECT_KEY_MAX_BYTES } from "../../metadata/object-key.ts";
import { type EventRule, textOfRule } from "../../metadata/store/events/event.ts";
import { bodyXml, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument } from "../errors.ts";
import { checkCount, checkElements, elementsIn, listOf, textIn } from "../xml.ts";
import { checkKinds } from "./kinds.ts";

const RULES_MAX_COUNT = 100;
const ID_MAX_CHARS = 255;

/** Terraform accepts only Amazon's form of an ARN: the partition `aws`, and no name in the place of the account. */
const ARNS = [/^arn:(?:minio|cask):sqs:[\w-]{0,64}:([^:]+):webhook$/, /^arn:aws:sqs:[\w-]{0,64}:\d{0,12}:([^:]+)$/];

/** `mc event add --ignore-existing` recognises the refusal by this text. */
const TWICE =
  "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or overlapping combinations of prefixes and suffixes for the same event types.";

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
  const [{ objects, targets, log }, { bucket }] = [exchange.context, exchange.request];
  const rules = eventRulesIn(await bodyXml(exchange, "NotificationConfiguration"));
  // Clients write all rules back to change one, also a rule whose target was taken out of the settings.
  const former = (objects.buckets.settings(bucket).eventRules ?? []).map(textOfRule);
  const added = rules.filter((rule) => !former.includes(textOfRule(rule)));
  if (added.some(({ target }) => !targets.names.includes(target))) {
    throw invalidArgument(
      "A specified destination ARN does not exist or is not well-formed: expected arn:minio:sqs::NAME:webhook, with a name in CASK_WEBHOOKS",
    );
  }
  const [silent] = added.flatMap(({ events }) => checkKinds(events));
  await objects.bucketRequests.set(bucket, { eventRules: rules.length > 0 ? rules : undefined });
  if (silent)
    log.info({ bucket }, `a rule of ${bucket} asks for ${silent}, but reads make no events: see CASK_AUDIT_LOG`);
  sendEmpty(exchange, 200);
};

export function eventRulesIn(body: Readonly<Record<string, unknown>>): EventRule[] {
  checkElements(body, ["QueueConfiguration"]);
  const given = listOf(body["QueueConfiguration"]);
  checkCount(given, RULES_MAX_COUNT, "rules");
  const rules = given.map(ruleIn);
  if (new Set(rules.map(textOfRule)).size < rules.length) throw invalidArgument(TWICE);
  return rules;
}

function ruleIn(element: Readonly<Record<string, unknown>>): EventRule {
  checkElements(element, ["Id", "Queue", "Event", "Filter"]);
  const [id, arn] = [textIn(element["Id"]) ?? "", textIn(element["Queue"])?.trim() ?? ""];
  if (id.length > ID_MAX_CHARS) throw invalidArgument(`the Id of a rule has at most ${ID_MAX_CHARS} characters`);
  const events = [...new Set([element["Event"] ?? []].flat().map((each) => textIn(each)?.trim() ?? ""))];
  const target = ARNS.map((form) => form.exec(arn)?.[1]).find(Boolean) ?? "";
  return { id, arn, target, events, ...filterIn(element["Filter"]) };
}

function filterIn(filter: unknown): Pick<EventRule, "prefix" | "suffix"> {
  const found = new Map<string, string>();
  for (const rule of listOf(elementsIn(elementsIn(filter, ["S3Key"])["S3Key"], ["FilterRule"])["FilterRule"])) {
    checkElements(rule, ["Name", "Value"]);
    const [name, value] = [textIn(rule["Name"])?.toLowerCase(), textIn(rule["Value"]) ?? ""];
    if (name !== "prefix" && name !== "suffix")
      throw invalidArgument("filter rule name must be either prefix or suffix");
    if (found.has(name)) throw invalidArgument(`Cannot specify more than one ${name} rule in a filter.`);
    if (Buffer.byteLength(value) > OBJECT_KEY_MAX_BYTES)
      throw invalidArgument(`a ${name} has at most ${OBJECT_KEY_MAX_BYTES} bytes`);
    found.set(name, value);
  }
  return { prefix: found.get("prefix") ?? "", suffix: found.get("suffix") ?? "" };
}
