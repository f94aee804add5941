/** What clients see of a bucket, on any S3 server. Each uploaded body is unique, so it identifies its version. */

import type { S3 } from "@aws-sdk/client-s3";
import { sendRaw } from "../s3/signed-request.ts";

export const KEYS = ["a", "b c+%20", "d/ü&", "d-/e", "e", "f", "g"];

export interface Endpoint {
  readonly url: string;
  readonly s3: S3;
}

export interface ObjectView {
  /** The body of the current version. */
  readonly current: string | undefined;
  /** The bodies of all versions. Delete markers are left out, because lifecycle rules remove them at any time. */
  readonly versions: readonly string[];
  readonly tags: string | undefined;
}

export interface BucketView {
  readonly objects: Readonly<Record<string, ObjectView>>;
  /** The bodies that anonymous clients can download. */
  readonly publicBodies: readonly string[];
}

export const NO_OBJECT: ObjectView = { current: undefined, versions: [], tags: undefined };

/** Returns undefined if the bucket does not exist. */
export async function viewOf({ url, s3 }: Endpoint, Bucket: string): Promise<BucketView | undefined> {
  const { Buckets = [] } = await s3.listBuckets();
  if (!Buckets.some(({ Name }) => Name === Bucket)) return undefined;
  const bodyOf = async (Key: string, VersionId?: string) =>
    String(await (await s3.getObject({ Bucket, Key, VersionId })).Body?.transformToString());
  const { Contents = [] } = await s3.listObjectsV2({ Bucket });
  const { Status } = await s3.getBucketVersioning({ Bucket });
  const { Versions = [] } = Status ? await s3.listObjectVersions({ Bucket }) : {};

  const objects: Record<string, ObjectView> = {};
  const publicBodies: string[] = [];
  for (const Key of KEYS) {
    const current = Contents.some((each) => each.Key === Key) ? await bodyOf(Key) : undefined;
    const listed = Versions.filter((each) => each.Key === Key);
    const bodies = Status ? await Promise.all(listed.map(({ VersionId }) => bodyOf(Key, VersionId))) : [current];
    const tags = current === undefined ? undefined : await tagsOf(s3, Bucket, Key);
    objects[Key] = { current, versions: bodies.filter((body) => body !== undefined).sort(), tags };

    const path = `/${Bucket}/${Key.split("/").map(encodeURIComponent).join("/")}`;
    const { status, body } = await sendRaw(url, { method: "GET", path });
    if (status === 200) publicBodies.push(body);
  }
  return { objects, publicBodies };
}

async function tagsOf(s3: S3, Bucket: string, Key: string): Promise<string | undefined> {
  const { TagSet } = await s3.getObjectTagging({ Bucket, Key }).catch((error) => {
    if (/NotImplemented|NoSuchTagSet/.test(error.name)) return { TagSet: [] };
    throw error;
  });
  return TagSet?.[0]?.Value;
}

/** The settings that publish or delete, and the tags, which stand for all others. */
export async function settingsOf(s3: S3, Bucket: string) {
  const none = () => undefined;
  return {
    policy: (await s3.getBucketPolicy({ Bucket }).catch(none))?.Policy,
    rules: (await s3.getBucketLifecycleConfiguration({ Bucket }).catch(none))?.Rules,
    versioning: (await s3.getBucketVersioning({ Bucket }).catch(none))?.Status,
    tags: (await s3.getBucketTagging({ Bucket }).catch(none))?.TagSet,
  };
}
