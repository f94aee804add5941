import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, hasCode, ignoring } from "../../../core/errors.ts";
import { blocksPublicAcls } from "../../../model/buckets/settings.ts";
import { checkObjectKey } from "../../../model/metadata/object-key.ts";
import { etagOf, type ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { copyAs } from "../../access/add-only.ts";
import { mayPublish, tagsForCopy } from "../../access/copies.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { auditItem } from "../../serving/audit/audit.ts";
import { checkExpiring } from "../../serving/authorize.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { isCopiedWhole, restoreInParts } from "../../serving/earlier-files.ts";
import { checkTypedPath } from "../typed-paths.ts";

/** Returns where the form puts the object. As with `mv`, it keeps its name in a folder. Throws BAD_REQUEST. */
export function destinationIn(fields: URLSearchParams, from: ObjectLocation): ObjectLocation {
  if (from.name.endsWith("/")) {
    throw new CaskError(
      "BAD_REQUEST",
      "a folder can't be renamed, moved or copied here: use an S3 client for its objects",
    );
  }
  const bucket = fields.get("bucket") ?? "";
  const typed = fields.get("name") ?? "";
  const ownName = from.name.slice(from.name.lastIndexOf("/") + 1);
  return { bucket, name: typed.endsWith("/") ? typed + ownName : typed };
}

interface CopyOptions {
  readonly isMove: boolean;
  /** Refuses a destination bucket that does not exist, instead of creating it. */
  readonly needsBucket: boolean;
}

/** A move is a copy, and then a deletion if the object still has the copied content. */
export async function copyObject(
  { context, req, res }: ObjectExchange,
  source: ObjectVersion,
  to: ObjectLocation,
  { isMove, needsBucket }: CopyOptions,
): Promise<void> {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const signal = closeSignal(res);
  checkBucket(to.bucket);
  checkObjectKey(to.name);
  await access.prepare(to.bucket);
  if (!access.may(caller, { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true })) {
    throw new CaskError("FORBIDDEN", `your access key may not add ${to.bucket}/${to.name}`);
  }
  if (to.name !== source.name) checkTypedPath(to.name);
  if (needsBucket) await objects.bucketRequests.assertExists(to.bucket);
  const exists = () => new CaskError("PRECONDITION_FAILED", `${to.bucket}/${to.name} exists: choose another name`);
  if (await objects.findLatest(to.bucket, to.name).catch(ignoring("NOT_FOUND"))) throw exists();
  const settings = await objects.bucketRequests.settings(source.bucket);
  const staysPublic =
    isMove && mayPublish(access, caller, to) && to.bucket === source.bucket && blocksPublicAcls(settings) === null;
  const acl = source.details.acl === "private" || staysPublic ? source.details.acl : undefined;
  const expiresMs = objects.ownExpiryMs(source);
  if (expiresMs !== null) checkExpiring({ context, req }, to);
  access.check(req, { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true }); // it may create the bucket
  const object = { ...to, expected: "absent", uploader: caller.key?.name };
  const version = {
    ...source,
    ...to,
    expiresMs,
    details: { ...source.details, acl, tags: tagsForCopy(access, caller, source, to) },
  };
  const store = async () =>
    isCopiedWhole(context, source)
      ? objects.copy(version, object, signal)
      : { version: await restoreInParts(context, version, signal, object), isNew: true };
  await copyAs({ context, ...caller, signal }, source, { ...to, expected: "absent" }, store).catch((error: unknown) => {
    throw hasCode(error, "PRECONDITION_FAILED") ? exists() : error;
  });
  const asked = { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true } as const;
  const verdict = { ...asked, ...access.decide(caller, asked), caller };
  auditItem(req, { ...to, verdict, source: `${source.bucket}/${source.name}`, status: 201 });
  if (!isMove) return;
  await objects.remove(source.bucket, source.name, etagOf(source), object.uploader).catch((error: unknown) => {
    if (!(error instanceof CaskError)) throw error;
    throw new CaskError(error.code, `the copy exists, but the original may still be there: ${error.message}`, error);
  });
}
