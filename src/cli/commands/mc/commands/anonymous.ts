import { type Call, unless } from "../call.ts";
import { readText } from "../input.ts";
import { grantsIn, type Policy, permissionOf, withPermission } from "../public-policy.ts";
import { bucketAt, type Remote } from "../remote.ts";

async function policyOf({ s3, Bucket }: Remote): Promise<Policy> {
  return JSON.parse((await s3.getBucketPolicy({ Bucket }).catch(unless("NoSuchBucketPolicy")))?.Policy ?? "{}");
}

export async function set(call: Call, wanted: string, bucket: string): Promise<void> {
  const remote = await bucketAt(call, bucket);
  const { s3, Bucket, Key } = remote;
  const policy = withPermission(await policyOf(remote), Bucket, Key, wanted);
  if (policy.Statement.length === 0) await s3.deleteBucketPolicy({ Bucket });
  else await s3.putBucketPolicy({ Bucket, Policy: JSON.stringify(policy) });
  const permission = permissionOf(policy, Bucket, Key);
  await call.print(
    { operation: "set", bucket, permission },
    `Access permission for \`${bucket}\` is set to \`${permission}\``,
  );
}

export async function setJson(call: Call, file: string, bucket: string): Promise<void> {
  const { s3, Bucket } = await bucketAt(call, bucket);
  await s3.putBucketPolicy({ Bucket, Policy: await readText(call, file) });
  await call.print({ operation: "set-json", bucket }, `Access permission for \`${bucket}\` is set from \`${file}\``);
}

export async function get(call: Call, bucket: string): Promise<void> {
  const remote = await bucketAt(call, bucket);
  const permission = permissionOf(await policyOf(remote), remote.Bucket, remote.Key);
  await call.print(
    { operation: "get", bucket, permission },
    `Access permission for \`${bucket}\` is \`${permission}\``,
  );
}

export async function getJson(call: Call, bucket: string): Promise<void> {
  const anonymous = await policyOf(await bucketAt(call, bucket));
  await call.print({ operation: "get-json", bucket, anonymous }, JSON.stringify(anonymous));
}

export async function list(call: Call, bucket: string): Promise<void> {
  for (const { resource, reads, writes } of grantsIn(await policyOf(await bucketAt(call, bucket)))) {
    const oneWay = reads ? "readonly" : "writeonly";
    const allow = reads && writes ? "readwrite" : oneWay;
    await call.print({ resource, allow }, `${resource} => ${allow}`);
  }
}
