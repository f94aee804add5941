import type { StoredPolicy } from "../../iam/policy/bucket-policy.ts";
import { POLICY_MAX_BYTES } from "../../iam/policy/document.ts";
import { policyChange, shownPolicy } from "../../serving/rules/bucket-access.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { S3Error } from "../errors.ts";
import { aclChangeBy, policyFor } from "../minio/acl-as-policy.ts";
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

function setPolicy(exchange: S3Exchange, policy: StoredPolicy): Promise<void> {
  return changeSettings(exchange, { ...policy, ...aclChangeBy(exchange.request) });
}

async function policyOf(exchange: S3Exchange): Promise<string> {
  const policy = policyFor(exchange.request, await currentSettings(exchange));
  if (policy !== null) return shownPolicy(policy);
  throw new S3Error(404, "NoSuchBucketPolicy");
}
