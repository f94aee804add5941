import type { BucketSettings } from "../../buckets/settings.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { html } from "../../http/html.ts";
import type { FilesContext } from "../../serving/context.ts";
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

/** Returns what to ask before these changes, if they lock or delete objects. */
export async function confirmationOf(
  context: FilesContext,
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
  const loss = await (rule ? lossByRule(context, bucket, rule) : lossBy(context, bucket, changes));
  if (!loss) return null;
  const { files, bytes, isComplete, hasOld } = loss;
  const which = changes.maxBytes ? "They are the least recently used." : "They are older than the new limit.";
  const warning = html`${(files > 0 || !isComplete) && `This setting deletes ${formatCount(files, "object")} with ${formatBytes(bytes)} from ${bucket} now. ${which}`}
${hasOld && "The bucket has noncurrent versions. The rule deletes those that are old enough."}
${!isComplete && "The bucket has too many objects to count all, so there may be many more."}`;
  return { title: "Delete objects?", warning, button: "Save and delete objects" };
}
