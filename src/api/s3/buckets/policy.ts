import { withPublicPrefixes } from "../../../model/buckets/public-prefixes.ts";
import { type BucketSettings, ignoresPublicAcls } from "../../../model/buckets/settings.ts";
import type { StoredPolicy } from "../../../model/iam/policy/bucket-policy.ts";
import { POLICY_MAX_BYTES } from "../../../model/iam/policy/document.ts";
import { policyChange, shownPolicy } from "../../serving/rules/bucket-access.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { S3Error } from "../errors.ts";
import { bodyText, changeSettings, currentSettings, mustExist } from "./buckets.ts";

export const putPolicy: Answer = async (exchange) => {
  const former = await currentSettings(exchange);
  const { context, request } = exchange;
  const text = await bodyText(exchange, POLICY_MAX_BYTES, "MalformedPolicy");
  await setPolicy(exchange, policyChange(context, request.bucket, former, text));
  sendEmpty(exchange, 204);
};

export const getPolicy: Answer = async (exchange) => {
  const text = await policyOf(exchange);
  const headers = { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
  exchange.response.writeHead(200, headers).end(text);
};

export const deletePolicy: Answer = async (exchange) => {
  await mustExist(exchange);
  await setPolicy(exchange, { policy: null, publicPrefixes: [] });
  sendEmpty(exchange, 204);
};

/** The new policy also replaces the statement that `wholePolicyOf` adds. */
function setPolicy(exchange: S3Exchange, policy: StoredPolicy): Promise<void> {
  const { acl } = exchange.context.objects.buckets.settings(exchange.request.bucket);
  return changeSettings(exchange, acl === "private" ? policy : { ...policy, acl: "private" });
}

async function policyOf(exchange: S3Exchange): Promise<string> {
  const policy = wholePolicyOf(exchange.request.bucket, await currentSettings(exchange));
  if (policy !== null) return shownPolicy(policy);
  throw new S3Error(404, "NoSuchBucketPolicy");
}

/** Clients look for public access in the policy, so the setting `acl` appears as one of its statements. */
function wholePolicyOf(bucket: string, settings: BucketSettings): string | null {
  const { acl, policy } = settings;
  if (acl !== "public-read" || ignoresPublicAcls(settings)) return policy;
  return withPublicPrefixes(bucket, policy, [{ bucket, prefix: "", mode: "read" }])?.policy ?? policy;
}
