/** A forced deletion does only what the caller could do with one request for each version. */

import { versionIdOf } from "../../../model/metadata/object-version.ts";
import type { ListedVersion } from "../../../model/metadata/store/versions/versions.ts";
import { withConditions } from "../../access/caller.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { checkAccess } from "../auth/check-access.ts";
import { currentSettings, deleteBucket, mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty } from "../context.ts";
import { deleteItem, deleteObject } from "../delete-objects.ts";
import { notImplemented, S3Error } from "../errors.ts";
import { FORCE_DELETE, isForced } from "./extensions.ts";

const PAGE_COUNT = 200;
const LOCKED = "force-delete is forbidden on Object Locking enabled buckets";

/** All object keys with this prefix, or only the key that equals it. */
interface Scope {
  readonly prefix: string;
  readonly isExact?: boolean;
}

/** With force, deletes all versions of the object `a`, and of all objects under `a/`, unless one version is named. */
export const deleteObjectOrPrefix: Answer = async (exchange) => {
  const { key, query, headers } = exchange.request;
  if (!isForced(exchange.request) || query.has("versionId")) return deleteObject(exchange);
  if (Object.keys(headers).some((name) => /^(x-amz-)?if-/.test(name)))
    throw notImplemented(`${FORCE_DELETE} with a condition`);
  if ((await currentSettings(exchange)).objectLock) throw new S3Error(400, "InvalidRequest", LOCKED);
  await deleteAll(
    exchange,
    key.endsWith("/") ? [{ prefix: key }] : [{ prefix: key, isExact: true }, { prefix: `${key}/` }],
  );
  sendEmpty(exchange, 204);
};

/** With force, empties the bucket first. */
export const deleteBucketAndContents: Answer = async (exchange) => {
  if (isForced(exchange.request)) {
    checkAccess(exchange, { action: "s3:ForceDeleteBucket", bucket: exchange.request.bucket });
    if ((await currentSettings(exchange)).objectLock) throw new S3Error(405, "MethodNotAllowed", LOCKED);
    await deleteAll(exchange, [{ prefix: "" }]);
  } else await mustExist(exchange);
  await deleteBucket(exchange);
};

/** Authorizes all objects first, so that a refused request deletes nothing. */
async function deleteAll(exchange: S3Exchange, scopes: readonly Scope[]): Promise<void> {
  const signal = closeSignal(exchange.response);
  for (const step of [authorizePage, deletePage]) {
    for (const scope of scopes) {
      for (let from: string | null = ""; from !== null; from = await step(exchange, scope, from))
        signal.throwIfAborted();
    }
  }
}

/** `last` is the page's last object key, which may have more versions. It is null on the last page. */
async function pageOf({ context, request }: S3Exchange, { prefix, isExact }: Scope, from: string) {
  const { files, next, last } = await context.objects.history.list(request.bucket, { prefix, from, limit: PAGE_COUNT });
  const versions = isExact ? files.filter(({ name }) => name === prefix) : files;
  const isVersioned = context.objects.buckets.hasVersioning(request.bucket);
  return { versions, isVersioned, last: next === null || versions.length < files.length ? null : last };
}

async function authorizePage(exchange: S3Exchange, scope: Scope, from: string): Promise<string | null> {
  const { versions, isVersioned, last } = await pageOf(exchange, scope, from);
  const lister = withConditions(exchange, { prefix: scope.prefix });
  const listable = exchange.context.access.listFilter(lister, {
    action: "s3:ListBucket",
    bucket: exchange.request.bucket,
  });
  for (const { bucket, name } of versions) {
    // Otherwise it would delete objects whose keys the caller can't know.
    if (name !== exchange.request.key && !listable.has(name))
      throw new S3Error(403, "AccessDenied", "the forced deletion of a prefix needs s3:ListBucket");
    checkAccess(exchange, { action: "s3:DeleteObject", bucket, scope: name });
    if (isVersioned) checkAccess(exchange, { action: "s3:DeleteObjectVersion", bucket, scope: name, ...NEVER_PUBLIC });
  }
  return last === null ? null : `${last}\0`;
}

/** The latest version of an object goes last, so that no older one becomes current. */
async function deletePage(exchange: S3Exchange, scope: Scope, from: string): Promise<string | null> {
  const { versions, isVersioned, last } = await pageOf(exchange, scope, from);
  const remove = (version: ListedVersion) =>
    deleteItem(exchange, {
      key: version.name,
      versionId: isVersioned ? versionIdOf(version) : undefined,
      conditions: {},
    });
  await Promise.all(versions.filter(({ isLatest }) => !isLatest).map(remove));
  await Promise.all(versions.filter(({ isLatest, name }) => isLatest && name !== last).map(remove));
  return last;
}
