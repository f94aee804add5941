import type { Event, QueueConfiguration } from "@aws-sdk/client-s3";
import type { Call } from "../call.ts";
import { bucketAt } from "../remote.ts";

const EVENTS = new Map([
  ["put", "s3:ObjectCreated:*"],
  ["delete", "s3:ObjectRemoved:*"],
  ["get", "s3:ObjectAccessed:*"],
]);

async function open(call: Call, target: string) {
  const { s3, Bucket } = await bucketAt(call, target);
  const config = await s3.getBucketNotificationConfiguration({ Bucket });
  const store = (QueueConfigurations: QueueConfiguration[]) =>
    s3.putBucketNotificationConfiguration({ Bucket, NotificationConfiguration: { ...config, QueueConfigurations } });
  return { rules: config.QueueConfigurations ?? [], store };
}

function ruleIn(call: Call, QueueArn: string): QueueConfiguration {
  const Events = (call.value("event") ?? "put,delete,get").split(",").map((name) => {
    if (!EVENTS.has(name)) throw new Error(`--event ${name} is not supported: expected put, delete or get`);
    return EVENTS.get(name) as Event;
  });
  const FilterRules = (["prefix", "suffix"] as const)
    .map((Name) => ({ Name, Value: call.value(Name) }))
    .filter(({ Value }) => Value);
  return { QueueArn, Events, ...(FilterRules.length > 0 && { Filter: { Key: { FilterRules } } }) };
}

function summaryOf({ QueueArn: arn, Events = [], Filter }: QueueConfiguration) {
  const filter = (name: string) =>
    Filter?.Key?.FilterRules?.find(({ Name }) => Name?.toLowerCase() === name)?.Value ?? "";
  return { event: Events, prefix: filter("prefix"), suffix: filter("suffix"), arn };
}

function isSame(...rules: [QueueConfiguration, QueueConfiguration]): boolean {
  const [a, b] = rules.map((rule) => JSON.stringify(summaryOf({ ...rule, Events: rule.Events?.toSorted() })));
  return a === b;
}

export async function add(call: Call, target: string, arn: string): Promise<void> {
  const rule = ruleIn(call, arn);
  const { rules, store } = await open(call, target);
  if (!rules.some((each) => isSame(each, rule))) await store([...rules, rule]);
  else if (!call.has("ignore-existing"))
    throw new Error("an overlapping notification rule already exists; --ignore-existing accepts that");
  await call.print(summaryOf(rule), `Successfully added ${arn}`);
}

export async function list(call: Call, target: string, wanted?: string): Promise<void> {
  for (const summary of (await open(call, target)).rules.map(summaryOf)) {
    const { arn, event, prefix, suffix } = summary;
    const filter = (prefix && `prefix="${prefix}"`) + (suffix && `suffix="${suffix}"`);
    if (arn === (wanted ?? arn)) await call.print(summary, `${arn}   ${event}   Filter: ${filter}`);
  }
}

export async function remove(call: Call, target: string, arn = ""): Promise<void> {
  if (!arn && !call.has("force")) throw new Error("removing all notification rules requires --force");
  const { rules, store } = await open(call, target);
  const isExact = ["event", "prefix", "suffix"].some((flag) => call.flags.has(flag));
  const left = rules.filter((rule) => (isExact ? !isSame(rule, ruleIn(call, arn)) : arn && rule.QueueArn !== arn));
  if (isExact && left.length === rules.length) throw new Error("no notification rule matches");
  await store(left);
  await call.print({ arn }, `Successfully removed ${arn}`);
}
