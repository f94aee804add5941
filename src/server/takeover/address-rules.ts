import type { BucketSettings } from "../../model/buckets/settings.ts";
import type { SourceIam } from "./iam.ts";

const ADVICE =
  "If clients come through a proxy, put its address into CASK_TRUSTED_PROXIES. Until then, no Allow with that condition matches them, and every such Deny does";

/** Returns a note for each policy that tests the client's address, which MinIO takes from any X-Forwarded-For. */
export function addressRuleNotes(
  buckets: readonly { readonly name: string; readonly settings: Partial<BucketSettings> }[],
  iam: SourceIam = { policies: new Map(), keys: [], notes: [] },
): string[] {
  const policies = [
    ...buckets.map(({ name, settings }) => ({ subject: `the policy of the bucket ${name}`, text: settings.policy })),
    ...[...iam.policies].map(([name, text]) => ({ subject: `the policy ${name}`, text })),
    ...iam.keys.map(({ name, account }) => ({ subject: `the service account ${name}`, text: account?.policy })),
  ];
  return policies
    .filter(({ text }) => /"aws:SourceIp"/i.test(text ?? ""))
    .map(({ subject }) => `${subject} has a condition on aws:SourceIp. ${ADVICE}`);
}
