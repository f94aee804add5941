import { formatBytes, formatCount } from "../../../core/format.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { denialsIn, statementsIn } from "../../../model/iam/policy/statement-json.ts";
import { withConditions } from "../../access/caller.ts";
import { html } from "../../http/html.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import type { Confirmation } from "../controls.ts";
import { lossBy, lossByRule } from "./losses.ts";

/** What a retention in each mode means. */
export const RETENTION_WARNINGS = {
  GOVERNANCE:
    "Until its retention ends, a version can be deleted only with the permission to bypass governance retention.",
  COMPLIANCE:
    "Until its retention ends, nobody can delete a version or shorten the retention, not even an administrator.",
};

export const DELETING_POLICY: Confirmation = {
  title: "Delete the bucket policy?",
  warning: "Its text can't be restored. Its Deny statements stop applying too, which may widen access.",
  button: "Delete policy",
};

/** The questions for forms with `ASK_FIRST`. Scripts make these changes in one request. */
export function requestedConfirmation(
  bucket: string,
  former: BucketSettings,
  changes: Partial<BucketSettings>,
): Confirmation | null {
  if (changes.versioning && !former.versioning)
    return {
      title: "Enable versioning?",
      warning: `Versioning of ${bucket} can be suspended later, but not removed. Noncurrent versions take space until they are deleted.`,
      button: "Enable versioning",
    };
  const added = changes.lifecycle?.rules.find(({ id }) => !former.lifecycle?.rules.some((each) => each.id === id));
  if (added?.prefix && !added.prefix.endsWith("/")) return widePrefix(added.prefix);
  const hasAllow = statementsIn(former.policy).length > denialsIn(former.policy).length;
  const isPreset = former.publicPrefixes.length > 0 && !former.publicLists?.length;
  if (!changes.acl || !hasAllow || isPreset) return null;
  return {
    title: "Replace the bucket policy?",
    warning: `This replaces all Allow statements in the policy of ${bucket}, with their conditions. Their text can't be restored.`,
    button: "Replace policy",
  };
}

function widePrefix(prefix: string): Confirmation {
  return {
    title: "Add a rule for more than a folder?",
    warning: `The prefix ${prefix} has no slash at its end, so the rule also deletes in folders such as ${prefix}-other/.`,
    button: "Add the rule",
  };
}

/** Returns what to ask before these changes, if they lock or delete objects. */
export async function confirmationOf(
  { context, req }: ObjectExchange,
  bucket: string,
  former: BucketSettings,
  changes: Partial<BucketSettings>,
): Promise<Confirmation | null> {
  const retention = changes.objectLock?.byDefault;
  if (retention || (changes.objectLock && !former.objectLock)) {
    const period = retention?.years ? formatCount(retention.years, "year") : formatCount(retention?.days ?? 0, "day");
    const warning = html`Object lock can't be switched off for ${bucket}, and neither can versioning.
${retention && `Each new version will be retained for ${period}. ${RETENTION_WARNINGS[retention.mode]}`}`;
    return {
      title: "Lock objects?",
      warning,
      button: former.objectLock ? "Set default retention" : "Enable object lock",
    };
  }
  const rule = changes.lifecycle?.rules.find((each) => each.isEnabled && !former.lifecycle?.rules.includes(each));
  const { access } = context;
  const listing = withConditions(access.callerOf(req), { prefix: rule?.prefix ?? "" });
  // Counts would reveal object keys and sizes, and so would asking only sometimes.
  if (!access.may(listing, { action: "s3:ListBucket", bucket, isWhole: true }))
    return rule || changes.ttlSeconds || changes.maxBytes
      ? deleting(`This setting may delete objects from ${bucket} now. Your access key may not list them.`)
      : null;
  const loss = await (rule ? lossByRule(context, bucket, rule) : lossBy(context, bucket, changes));
  if (!loss) return null;
  const { files, bytes, isComplete, hasOld } = loss;
  const which = changes.maxBytes ? "They are the least recently used." : "They are older than the new limit.";
  const amount = `${formatCount(files, "object")} with ${formatBytes(bytes)}`;
  const warning = html`${(files > 0 || !isComplete) && `This setting deletes ${amount} from ${bucket} now. ${which}`}
${hasOld && "The bucket has noncurrent versions. The rule deletes those that are old enough."}
${!isComplete && "The bucket has too many objects to count all, so there may be many more."}`;
  return deleting(warning);
}

function deleting(warning: Confirmation["warning"]): Confirmation {
  return { title: "Delete objects?", warning, button: "Save and delete objects" };
}
