import { S3 } from "@aws-sdk/client-s3";
import { ROOT } from "../differential/servers.ts";

/** What clients see of each bucket, without times and generated ids. */
export async function visibleState(endpoint: string) {
  const credentials = { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret };
  const s3 = new S3({ endpoint, region: "us-east-1", forcePathStyle: true, credentials });
  const state: Record<string, unknown> = {};
  for (const { Name: Bucket = "" } of (await s3.listBuckets({})).Buckets ?? []) {
    for (const { Key = "" } of (await s3.listObjectsV2({ Bucket })).Contents ?? []) {
      const { ETag, ContentType, CacheControl, Metadata } = await s3.headObject({ Bucket, Key });
      const { status: anonymous } = await fetch(`${endpoint}/${Bucket}/${encodeURI(Key)}`, { method: "HEAD" });
      state[`${Bucket}/${Key}`] = { ETag, ContentType, CacheControl, Metadata, anonymous };
    }
    const { Rules = [] } = (await s3.getBucketLifecycleConfiguration({ Bucket }).catch(missing)) ?? {};
    const { Policy = '{"Statement": []}' } = (await s3.getBucketPolicy({ Bucket }).catch(missing)) ?? {};
    const { QueueConfigurations = [] } = await s3.getBucketNotificationConfiguration({ Bucket });
    state[Bucket] = {
      versioning: (await s3.getBucketVersioning({ Bucket })).Status,
      lock: (await s3.getObjectLockConfiguration({ Bucket }).catch(missing))?.ObjectLockConfiguration,
      lifecycle: Rules.map((rule) => ({ ...rule, ID: "", Filter: { Prefix: "", ...rule.Filter } })),
      events: QueueConfigurations.map(({ QueueArn, Events }) => [QueueArn, Events]),
      policy: JSON.parse(Policy).Statement.flatMap(grantsOf).sort(),
    };
  }
  return state;
}

function missing(error: Error): undefined {
  if (!/NoSuch|NotFound/.test(error.name)) throw error;
}

function grantsOf({ Action, Resource, Effect, Principal, Condition }: Record<string, string[]>) {
  return Action?.flatMap((action) =>
    Resource?.map((arn) => JSON.stringify([Effect, Principal, action, arn, Condition])),
  );
}
