import type { BucketVersioningStatus } from "@aws-sdk/client-s3";
import { type Call, forEachTarget, unless } from "../call.ts";
import {
  bucketAt,
  bucketsOf,
  deletePage,
  remoteAt,
  versionPagesOf,
  withoutEmptyFolders,
  withSlash,
} from "../remote.ts";

export const make = forEachTarget(async (call, target) => {
  const { s3, Bucket, Key } = await bucketAt(call, withoutEmptyFolders(target));
  const harmless = Key || call.has("ignore-existing") ? ["BucketAlreadyOwnedByYou", "BucketAlreadyExists"] : [];
  // A user may be allowed to make a folder, but no bucket.
  if (Key) harmless.push("AccessDenied");
  await s3
    .createBucket({ Bucket, ObjectLockEnabledForBucket: call.has("with-lock") || undefined })
    .catch(unless(...harmless));
  if (Key) await s3.putObject({ Bucket, Key: withSlash(Key), Body: Buffer.alloc(0) });
  if (call.has("with-versioning"))
    await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
  await call.print({ bucket: target }, `Bucket created successfully \`${target}\`.`);
});

export const remove = forEachTarget(async (call, target) => {
  const remote = await remoteAt(call, target);
  const isForced = call.has("force");
  if (remote.Key) throw new Error("expected ALIAS/BUCKET. To remove a prefix, use mc rm --recursive --force");
  if (!remote.Bucket && !(isForced && call.has("dangerous")))
    throw new Error("removing all buckets requires --force and --dangerous");
  for (const each of await bucketsOf(remote)) {
    const { s3, alias, Bucket } = each;
    if (isForced && !(await s3.headBucket({ Bucket }).catch(unless("NotFound")))) continue;
    if (isForced) for await (const page of versionPagesOf(each)) await deletePage(each, page);
    await s3.deleteBucket({ Bucket });
    await call.print({ bucket: `${alias}/${Bucket}` }, `Removed \`${alias}/${Bucket}\` successfully.`);
  }
});

export async function setVersioning(call: Call, status: string, target: string): Promise<void> {
  const { s3, Bucket } = await bucketAt(call, target);
  await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: status as BucketVersioningStatus } });
  await printVersioning(call, target, status);
}

export async function showVersioning(call: Call, target: string): Promise<void> {
  const { s3, Bucket } = await bucketAt(call, target);
  await printVersioning(call, target, (await s3.getBucketVersioning({ Bucket })).Status);
}

function printVersioning(call: Call, url: string, status = ""): Promise<void> {
  return call.print(
    { url, versioning: { status } },
    status ? `${url} versioning is ${status.toLowerCase()}` : `${url} is un-versioned`,
  );
}
