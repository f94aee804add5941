import type { LifecycleRule } from "@aws-sdk/client-s3";
import { SystemRandom } from "../../../../core/random.ts";
import { type Call, unless } from "../call.ts";
import { dateOf, readText } from "../input.ts";
import { bucketAt, type Remote } from "../remote.ts";

type Shape = "string" | "number" | "boolean" | "date" | [Shape] | { readonly [field: string]: Shape };

const TAG: Shape = { Key: "string", Value: "string" };
const SCOPE = { Prefix: "string", ObjectSizeGreaterThan: "number", ObjectSizeLessThan: "number" } as const;
const RULE: Shape = {
  ID: "string",
  Status: "string",
  Prefix: "string",
  Filter: { ...SCOPE, Tag: TAG, And: { ...SCOPE, Tags: [TAG] } },
  Expiration: { Days: "number", Date: "date", ExpiredObjectDeleteMarker: "boolean" },
  NoncurrentVersionExpiration: { NoncurrentDays: "number", NewerNoncurrentVersions: "number" },
  AbortIncompleteMultipartUpload: { DaysAfterInitiation: "number" },
};

/**
 * Reads JSON as mc does: in any case of letters, and without empty values. Refuses unknown fields, which the SDK would
 * drop, because a rule without its filter deletes too much.
 */
function shaped(value: unknown, shape: Shape | undefined, path: string): unknown {
  if (value === undefined || /^(null|false|\{\}|\[\]|"0001-01-01T.*Z")$/.test(JSON.stringify(value))) return undefined;
  if (typeof value === shape) return value;
  if (shape === "date" && Date.parse(String(value)) >= 0) return new Date(value as string);
  if (typeof shape !== "object" || typeof value !== "object" || Array.isArray(shape) !== Array.isArray(value))
    throw new Error(`${path} is invalid or not supported`);
  if (Array.isArray(shape)) return (value as unknown[]).map((each) => shaped(each, shape[0], path) ?? {});
  const fields = Object.entries(value as object).flatMap(([given, inner]) => {
    const [name, expected] = Object.entries(shape).find(([each]) => each.toLowerCase() === given.toLowerCase()) ?? [];
    const result = shaped(inner, expected, `${path}.${given}`);
    return result === undefined ? [] : [[name, result]];
  });
  return fields.length > 0 ? Object.fromEntries(fields) : undefined;
}

async function rulesOf({ s3, Bucket }: Remote): Promise<LifecycleRule[]> {
  return (await s3.getBucketLifecycleConfiguration({ Bucket })).Rules ?? [];
}

async function store({ s3, Bucket }: Remote, rules: readonly LifecycleRule[]): Promise<void> {
  const Rules = rules.map((rule) => (rule.Prefix === undefined ? { Filter: { Prefix: "" }, ...rule } : rule));
  if (Rules.length === 0) await s3.deleteBucketLifecycle({ Bucket });
  else await s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
}

export async function add(call: Call, target: string): Promise<void> {
  const count = (flag: string) => {
    const given = call.value(flag);
    if (given !== undefined && !/^\d{1,9}$/.test(given)) throw new Error(`--${flag} ${given}: expected a whole number`);
    return given && Number(given);
  };
  const remote = await bucketAt(call, target);
  const id = call.value("id") || new SystemRandom().hex(10);
  const Prefix = call.value("prefix") || remote.Key || undefined;
  const Tags = (call.value("tags")?.match(/[^&]+/g) ?? [])
    .map((pair) => pair.split(/=(.*)/))
    .map(([Key, Value = ""]) => ({ Key, Value }));
  const given = {
    ID: id,
    Status: "Enabled",
    Filter: Tags.length > (Prefix ? 0 : 1) ? { And: { Prefix, Tags } } : { Prefix, Tag: Tags[0] },
    Expiration: {
      Days: count("expire-days"),
      Date: dateOf(call, "expiry-date"),
      ExpiredObjectDeleteMarker: call.has("expire-delete-marker"),
    },
    NoncurrentVersionExpiration: {
      NoncurrentDays: count("noncurrent-expire-days"),
      NewerNoncurrentVersions: count("noncurrent-expire-newer") || undefined,
    },
  };
  const rules = (await rulesOf(remote).catch(unless("NoSuchLifecycleConfiguration"))) ?? [];
  await store(remote, [...rules.filter(({ ID }) => ID !== id), shaped(given, RULE, "rule") as LifecycleRule]);
  await call.print({ target, id }, `Lifecycle configuration rule added with ID \`${id}\` to ${target}.`);
}

export async function remove(call: Call, target: string): Promise<void> {
  const id = call.value("id");
  if (id ? call.has("all") : !(call.has("all") && call.has("force")))
    throw new Error("give either --id, or --all and --force");
  const remote = await bucketAt(call, target);
  const rules = await rulesOf(remote);
  if (id && !rules.some(({ ID }) => ID === id)) throw new Error(`${target} has no lifecycle rule ${id}`);
  await store(remote, id ? rules.filter(({ ID }) => ID !== id) : []);
  await call.print({ target, id }, `${id ? `Rule ID \`${id}\`` : "Rules"} from target ${target} removed.`);
}

export async function list(call: Call, target: string): Promise<void> {
  const Rules = await rulesOf(await bucketAt(call, target));
  await call.print(
    { target, config: { Rules } },
    ...Rules.map(({ ID, Status, ...rest }) => `${ID}  ${Status}  ${JSON.stringify(rest)}`),
  );
}

export async function exportRules(call: Call, target: string): Promise<void> {
  const config = { Rules: await rulesOf(await bucketAt(call, target)) };
  await call.print({ target, config }, JSON.stringify(config));
}

export async function importRules(call: Call, target: string): Promise<void> {
  const config = shaped(JSON.parse(await readText(call, "-")), { Rules: [RULE] }, "lifecycle");
  if (!config) throw new Error("the lifecycle configuration has no rules");
  await store(await bucketAt(call, target), (config as { Rules: LifecycleRule[] }).Rules);
  await call.print({ target }, `Lifecycle configuration imported successfully to \`${target}\`.`);
}
