import { OBJECT_KEY_MAX_BYTES } from "../../../model/metadata/object-key.ts";
import { type EventRule, textOfRule } from "../../../model/metadata/store/events/event.ts";
import type { S3Context } from "../context.ts";
import { checkKinds } from "./event-kinds.ts";
import { invalidArgument } from "./s3-error.ts";

export const EVENT_RULES_MAX_COUNT = 100;
const ID_MAX_CHARS = 255;

/** `mc event add --ignore-existing` recognises the refusal by this text. */
const TWICE =
  "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, or overlapping combinations of prefixes and suffixes for the same event types.";

export function checkEventRules(rules: readonly EventRule[]): void {
  if (rules.length > EVENT_RULES_MAX_COUNT)
    throw invalidArgument(`a bucket has at most ${EVENT_RULES_MAX_COUNT} rules`);
  for (const rule of rules) {
    if (rule.id.length > ID_MAX_CHARS) throw invalidArgument(`the Id of a rule has at most ${ID_MAX_CHARS} characters`);
    const long = (["prefix", "suffix"] as const).find((name) => Buffer.byteLength(rule[name]) > OBJECT_KEY_MAX_BYTES);
    if (long) throw invalidArgument(`a ${long} has at most ${OBJECT_KEY_MAX_BYTES} bytes`);
  }
  if (new Set(rules.map(textOfRule)).size < rules.length) throw invalidArgument(TWICE);
}

/** Checks the targets and event types of the rules that the bucket lacks. Returns a type that is never sent, if any. */
export function checkAddedRules(
  { objects, targets }: Pick<S3Context, "objects" | "targets">,
  bucket: string,
  rules: readonly EventRule[],
): string | undefined {
  // Clients write all rules back to change one, also a rule whose target was taken out of the settings.
  const former = (objects.buckets.settings(bucket).eventRules ?? []).map(textOfRule);
  const added = rules.filter((rule) => !former.includes(textOfRule(rule)));
  if (added.some(({ target }) => !targets.names.includes(target))) {
    throw invalidArgument(
      "A specified destination ARN does not exist or is not well-formed: expected arn:minio:sqs::NAME:webhook, with a name in CASK_WEBHOOKS",
    );
  }
  const [silent] = added.flatMap(({ events }) => checkKinds(events));
  return silent;
}
