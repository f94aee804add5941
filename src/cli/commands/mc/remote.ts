import { type _Object, ListBucketsCommand, type ObjectIdentifier, paginateListObjectsV2, S3 } from "@aws-sdk/client-s3";
import { TAKEN_OVER } from "../../../api/schemas/taken-over.ts";
import { fieldsOf } from "../../../core/errors.ts";
import { sendInPieces } from "../../../dht/storage/s3/send-in-pieces.ts";
import { type Alias, findAlias } from "./aliases.ts";
import { type Call, unless } from "./call.ts";
import { agentFor, IDLE_MS, patiently } from "./connection.ts";
import { OBSOLETE_ALIAS, ObsoleteFormError } from "./obsolete.ts";

/** `ALIAS/BUCKET/KEY`. The bucket and the key may be empty. */
export interface Remote {
  readonly s3: S3;
  readonly alias: string;
  readonly Bucket: string;
  readonly Key: string;
}

export type Listed = _Object & { readonly Key: string };

/**
 * Connects to an alias. Rejects if mc syntax that MinIO has dropped would reach a server that has taken over a MinIO
 * volume: a script line that has long done nothing must not begin to publish or delete objects.
 */
export async function clientOf(call: Call, alias: Alias): Promise<S3> {
  const s3 = await connect(call, alias);
  const form = alias.isObsolete ? OBSOLETE_ALIAS : call.obsoleteForm;
  if (form && (await isTakenOver(s3))) throw new ObsoleteFormError(form);
  return s3;
}

async function isTakenOver(s3: S3): Promise<boolean> {
  const command = new ListBucketsCommand({});
  let answer: unknown;
  command.middlewareStack.add(
    (next) => async (input) => {
      const result = await next(input);
      answer = fieldsOf(fieldsOf(result.response)["headers"])[TAKEN_OVER];
      return result;
    },
    { step: "deserialize", priority: "low" },
  );
  await s3.send(command).catch(unless("AccessDenied"));
  if (answer === "unknown") throw new Error("the server has not fetched its cluster's metadata yet: try again");
  return answer !== undefined;
}

/** Sets everything that the SDK would take from `AWS_…` variables, which are meant for other programs. */
async function connect(call: Call, { url, accessKey, secretKey, sessionToken }: Alias): Promise<S3> {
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
  sendInPieces(s3);
  s3.middlewareStack.add((next) => (input) => patiently(call, () => next(input)), {
    step: "finalizeRequest",
    priority: "low",
  });
  return s3;
}

export async function remoteAt(call: Call, target: string): Promise<Remote> {
  if (target.endsWith("//")) refuseEmptyFolder(target);
  const [alias = "", Bucket = "", ...rest] = target.split(/\/+/);
  return { s3: await clientOf(call, await findAlias(call, target)), alias, Bucket, Key: rest.join("/") };
}

/** An unset variable in `BUCKET/$FOLDER/` must not widen a command to the whole bucket. */
export function refuseEmptyFolder(target: string): void {
  if (/^[^/]+\/+[^/].*\/\//s.test(target))
    throw new Error(`${target} has an empty folder name, so nothing is done. Check the script for an unset variable`);
}

/** For a target that only receives something new, and so selects no existing objects. */
export function withoutEmptyFolders(target: string): string {
  return target.replaceAll(/(?<=[^/])\/+/g, "/");
}

export async function bucketAt(call: Call, target: string): Promise<Remote> {
  refuseEmptyFolder(target);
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
