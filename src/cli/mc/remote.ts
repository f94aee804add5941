import { type _Object, type ObjectIdentifier, paginateListObjectsV2, S3 } from "@aws-sdk/client-s3";
import { type Alias, findAlias } from "./aliases.ts";
import type { Call } from "./call.ts";
import { agentFor, IDLE_MS, patiently } from "./connection.ts";

/** `ALIAS/BUCKET/KEY`. The bucket and the key may be empty. */
export interface Remote {
  readonly s3: S3;
  readonly alias: string;
  readonly Bucket: string;
  readonly Key: string;
}

export type Listed = _Object & { readonly Key: string };

/** Sets everything that the SDK would take from `AWS_…` variables, which are meant for other programs. */
export async function clientOf(call: Call, { url, accessKey, secretKey, sessionToken }: Alias): Promise<S3> {
  const agent = await agentFor(call, url);
  const s3 = new S3({
    endpoint: new URL(url).origin,
    region: "us-east-1",
    forcePathStyle: true,
    defaultsMode: "standard",
    useFipsEndpoint: false,
    useDualstackEndpoint: false,
    customUserAgent: [["mc", "cask"]], // the server shows a public bucket ACL to mc as a policy
    maxAttempts: 1,
    requestChecksumCalculation: "WHEN_SUPPORTED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
    credentials: { accessKeyId: accessKey, secretAccessKey: secretKey, ...(sessionToken && { sessionToken }) },
    ...(!accessKey && { signer: { sign: async (request) => request } }),
    requestHandler: {
      connectionTimeout: 10_000,
      socketTimeout: IDLE_MS,
      [/^https/i.test(url) ? "httpsAgent" : "httpAgent"]: agent,
    },
  });
  s3.middlewareStack.add((next) => (input) => patiently(call, () => next(input)), {
    step: "finalizeRequest",
    priority: "low",
  });
  return s3;
}

export async function remoteAt(call: Call, target: string): Promise<Remote> {
  const [alias = "", Bucket = "", ...rest] = target.split(/\/+/);
  return { s3: await clientOf(call, await findAlias(call, target)), alias, Bucket, Key: rest.join("/") };
}

/** An unset variable in `BUCKET/$FOLDER/` must not widen a removal to the whole bucket. */
export function checkRemovable(target: string): void {
  if (/^[^/]+\/+[^/].*\/\//s.test(target)) throw new Error(`${target} has an empty folder name, so nothing is removed`);
}

export async function bucketAt(call: Call, target: string): Promise<Remote> {
  const remote = await remoteAt(call, target);
  if (remote.Bucket === "") throw new Error(`expected ALIAS/BUCKET, not ${target}`);
  return remote;
}

/** Returns all buckets for a bare alias, and otherwise the target itself. */
export async function bucketsOf(remote: Remote): Promise<Remote[]> {
  if (remote.Bucket) return [remote];
  return ((await remote.s3.listBuckets({})).Buckets ?? []).map(({ Name = "" }) => ({ ...remote, Bucket: Name }));
}

export function withSlash(key: string): string {
  return key === "" || key.endsWith("/") ? key : `${key}/`;
}

export async function isFolder(remote: Remote): Promise<boolean> {
  return remote.Key === withSlash(remote.Key) || (await hasObjects(remote));
}

export async function hasObjects({ s3, Bucket, Key }: Remote): Promise<boolean> {
  return Boolean((await s3.listObjectsV2({ Bucket, Prefix: withSlash(Key), MaxKeys: 1 })).Contents?.length);
}

/** A key means the folder of that name if there is one, and otherwise all keys that begin with it. */
export async function asPrefix(remote: Remote): Promise<Remote> {
  return (await isFolder(remote)) ? { ...remote, Key: withSlash(remote.Key) } : remote;
}

export async function* pagesOf({ s3, Bucket, Key }: Remote, Delimiter?: string): AsyncGenerator<Listed[]> {
  for await (const { Contents = [], CommonPrefixes = [] } of paginateListObjectsV2(
    { client: s3 },
    { Bucket, Prefix: Key, Delimiter },
  ))
    yield [...Contents, ...CommonPrefixes.map(({ Prefix }) => ({ Key: Prefix }))] as Listed[];
}

/** Fetches one page ahead, so that the caller may delete the version from which the listing continues. */
export async function* versionPagesOf({ s3, Bucket, Key: Prefix }: Remote): AsyncGenerator<Listed[]> {
  let page = await s3.listObjectVersions({ Bucket, Prefix });
  for (;;) {
    const {
      IsTruncated,
      NextKeyMarker: KeyMarker,
      NextVersionIdMarker: VersionIdMarker,
      Versions = [],
      DeleteMarkers = [],
    } = page;
    if (IsTruncated) page = await s3.listObjectVersions({ Bucket, Prefix, KeyMarker, VersionIdMarker });
    yield [...Versions, ...DeleteMarkers] as Listed[];
    if (!IsTruncated) return;
  }
}

export async function deletePage({ s3, Bucket }: Remote, page: readonly ObjectIdentifier[]): Promise<void> {
  if (page.length === 0) return;
  const Objects = page.map(({ Key, VersionId }) => ({ Key, VersionId }));
  const [first] = (await s3.deleteObjects({ Bucket, Delete: { Objects, Quiet: true } })).Errors ?? [];
  if (first) throw new Error(`cannot remove ${first.Key}: ${first.Message} (${first.Code})`);
}
