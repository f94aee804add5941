import { blocksPolicies } from "../../buckets/settings.ts";
import { hasCode, messageOf } from "../../core/errors.ts";
import { readBucketPolicy, settingsOfPolicy } from "../../iam/policy/bucket-policy.ts";
import { POLICY_MAX_BYTES } from "../../iam/policy/document.ts";
import type { Statement } from "../../iam/policy/evaluate.ts";
import { isMarked, unmarked, withMeaningOf } from "../../iam/policy/minio.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { bodyText, currentSettings, mustExist } from "./buckets.ts";

export const putPolicy: Answer = async (exchange) => {
  const former = await currentSettings(exchange);
  const blocked = blocksPolicies(former);
  const { context, request } = exchange;
  const text = await bodyText(exchange, POLICY_MAX_BYTES);
  const statements = statementsIn(text, request.bucket);
  if (context.access.isOpen && statements.some(({ denies }) => denies)) {
    throw notImplemented("a Deny while everybody may do everything: set CASK_ACCESS_KEYS");
  }
  if (blocked !== null && statements.some(({ denies }) => !denies)) throw new S3Error(403, "AccessDenied", blocked);
  await context.objects.bucketRequests.set(
    request.bucket,
    settingsOfPolicy(withMeaningOf(former.policy, text), request.bucket),
  );
  sendEmpty(exchange, 204);
};

export const getPolicy: Answer = async (exchange) => {
  const text = await policyOf(exchange);
  const headers = { "content-type": "application/json", "content-length": Buffer.byteLength(text) };
  exchange.response.writeHead(200, headers).end(text);
};

export const deletePolicy: Answer = async (exchange) => {
  await mustExist(exchange);
  await exchange.context.objects.bucketRequests.set(exchange.request.bucket, { policy: null, publicPrefixes: [] });
  sendEmpty(exchange, 204);
};

async function policyOf(exchange: S3Exchange): Promise<string> {
  const { policy } = await currentSettings(exchange);
  if (policy !== null) return isMarked(policy) ? JSON.stringify(unmarked(policy)) : policy;
  throw new S3Error(404, "NoSuchBucketPolicy");
}

function statementsIn(text: string, bucket: string): Statement[] {
  try {
    return readBucketPolicy(text, bucket);
  } catch (error) {
    throw hasCode(error, "BAD_REQUEST") ? new S3Error(400, "MalformedPolicy", messageOf(error)) : error;
  }
}
