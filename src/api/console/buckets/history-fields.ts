import { CaskError } from "../../../core/errors.ts";
import { DAYS_MAX_COUNT, type LifecycleRule, RULES_MAX_COUNT } from "../../../model/buckets/lifecycle-rules.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { OBJECT_KEY_MAX_BYTES } from "../../../model/metadata/object-key.ts";
import { RETENTION_MODES } from "../../../model/metadata/object-version.ts";
import { assertKnown } from "../../http/transfer/responses.ts";
import { retentionPeriod } from "../../serving/rules/object-lock.ts";
import { checkTypedPath } from "../typed-paths.ts";

/** The fields of a new rule, with their labels. */
export const RULE_PERIODS = {
  days: "Days until objects expire",
  old_days: "Days until noncurrent versions are deleted",
  upload_days: "Days until incomplete multipart uploads are aborted",
};

export function versioningIn(fields: URLSearchParams): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["versioning"]);
  const versioning = fields.get("versioning");
  if (versioning === "Enabled" || versioning === "Suspended") return { versioning };
  throw new CaskError("BAD_REQUEST", "versioning: expected Enabled or Suspended");
}

/** A form changes one rule, so the others keep all that an S3 client has set. */
export function lifecycleIn(fields: URLSearchParams, { lifecycle }: BucketSettings): Partial<BucketSettings> {
  const former = lifecycle?.rules ?? [];
  const action = ["enable", "disable", "remove"].find((each) => fields.has(each));
  assertKnown("field", fields.keys(), action ? [action] : ["prefix", ...Object.keys(RULE_PERIODS)]);
  if (!action) return { lifecycle: { ...lifecycle, rules: [...former, newRule(fields, former)] } };
  const rule = former.find((each) => fieldOfRule(each) === fields.get(action));
  if (!rule) throw new CaskError("BAD_REQUEST", "that rule does not exist any more");
  const instead = action === "remove" ? [] : [{ ...rule, isEnabled: action === "enable" }];
  const rules = former.flatMap((each) => (each === rule ? instead : each));
  return { lifecycle: rules.length > 0 ? { ...lifecycle, rules } : undefined };
}

/** Returns a rule's id as a form value. It is encoded because forms change line endings. */
export function fieldOfRule({ id }: LifecycleRule): string {
  return encodeURIComponent(id.toWellFormed());
}

function newRule(fields: URLSearchParams, others: readonly LifecycleRule[]): LifecycleRule {
  const invalid = (message: string) => new CaskError("BAD_REQUEST", message);
  const daysIn = (name: keyof typeof RULE_PERIODS) => {
    const text = fields.get(name);
    if (!text) return undefined;
    if (/^[1-9]\d*$/.test(text) && Number(text) <= DAYS_MAX_COUNT) return Number(text);
    throw invalid(`enter whole days from 1 to ${DAYS_MAX_COUNT}`);
  };
  const days = daysIn("days");
  const oldDays = daysIn("old_days");
  const uploadDays = daysIn("upload_days");
  const prefix = fields.get("prefix") ?? "";
  if ((days ?? oldDays ?? uploadDays) === undefined) throw invalid("enter at least one number of days");
  if (Buffer.byteLength(prefix) > OBJECT_KEY_MAX_BYTES)
    throw invalid(`a prefix has at most ${OBJECT_KEY_MAX_BYTES} bytes`);
  checkTypedPath(prefix);
  if (others.length >= RULES_MAX_COUNT) throw invalid(`a bucket has at most ${RULES_MAX_COUNT} rules`);
  const taken = new Set(others.map(({ id }) => id));
  let number = 1;
  while (taken.has(`rule-${number}`)) number++;
  return { id: `rule-${number}`, isEnabled: true, form: "filter", prefix, days, oldDays, uploadDays };
}

export function objectLockIn(fields: URLSearchParams): Partial<BucketSettings> {
  assertKnown("field", fields.keys(), ["mode", "period", "period_unit"]);
  if (!fields.get("mode") && !fields.get("period")) return { objectLock: {} };
  const mode = RETENTION_MODES.find((each) => each === fields.get("mode"));
  const unit = fields.get("period_unit");
  if (!mode) throw new CaskError("BAD_REQUEST", "choose a retention mode, or clear the period");
  if (unit !== "days" && unit !== "years") throw new CaskError("BAD_REQUEST", "period_unit: expected days or years");
  return { objectLock: { byDefault: retentionPeriod(mode, Number(fields.get("period")), unit) } };
}
