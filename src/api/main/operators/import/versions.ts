/** Lists and stores the versions of an import. */

import { etagOf, type Version } from "../../../../model/metadata/object-version.ts";
import { compareOrders } from "../../../../model/metadata/store/order.ts";
import { hasClientAttributes, isExpiryMarker } from "../../../../model/metadata/store/versions/imported.ts";
import { provenBy, withChecksumTest } from "../../../../model/objects/imports/proof.ts";
import { type BodyReader, restoreMarker, restoreVersion } from "../../../../model/objects/restore.ts";
import { partObserver } from "../../../s3/copy-object.ts";
import { type AnswerTo, descriptionDigestOf, type RequestOf, type StoredVersion } from "../../../schemas/import.ts";
import { fileIn, versionIn } from "../../../schemas/restore-line.ts";
import type { OperatorContext } from "../../../serving/context.ts";

const PAGE_COUNT = 1_000;

export async function lookUpImported(
  { objects }: OperatorContext,
  { bucket, names }: RequestOf<"lookUp">,
): Promise<AnswerTo<"lookUp">> {
  const found = await objects.importedVersions.lookUp(bucket, names);
  const hadLifecycle = objects.importedBuckets.hadLifecycle(bucket);
  const withEnding = (version: Version): StoredVersion => {
    if (version.state === "live") return describe(version);
    const hasExpired = hadLifecycle && version.ending?.deletedBy === undefined;
    return { ...describe(version), endedBy: hasExpired ? "lifecycle" : "client" };
  };
  const describeAll = (versions: readonly Version[]): StoredVersion[] => {
    const markers = versions.filter((version) => isExpiryMarker(version) && version.state === "live");
    return versions
      .filter((version) => !isExpiryMarker(version))
      .map((version) => {
        const hasExpiryMarker = markers.some((marker) => compareOrders(marker, version) > 0);
        const description = version.kind === "object" && { description: descriptionDigestOf(version.details) };
        return { ...withEnding(version), ...description, ...(hasExpiryMarker && { hasExpiryMarker }) };
      });
  };
  return { ...found, objects: found.objects.map((versions) => versions && describeAll(versions)) };
}

export async function listImported(
  { objects }: OperatorContext,
  { bucket, from, below }: RequestOf<"list">,
  signal: AbortSignal,
): Promise<AnswerTo<"list">> {
  const { files, next } = await objects.history.list(bucket, { from, below, limit: PAGE_COUNT, signal });
  const last = files.at(-1);
  return {
    isSwitched: files.some(hasClientAttributes) || (await objects.importedBuckets.isSwitched(bucket)),
    versions: files.filter(({ details }) => details.foreignId !== undefined).map(describe),
    next: next === null ? null : { from: next, below: last ? { name: last.name, id: last.id } : below },
  };
}

/** Lists a bucket as ListObjectsV2 does, whoever has written its objects. */
export async function listCurrent(
  { objects }: OperatorContext,
  { bucket, from }: RequestOf<"listCurrent">,
  signal: AbortSignal,
): Promise<AnswerTo<"listCurrent">> {
  const { files, next } = await objects.list(bucket, { from, limit: PAGE_COUNT, signal });
  const current = files.map((object) => {
    const { name, sizeBytes, details } = object;
    const isPublic = objects.buckets.isPublic({ bucket, name, acl: details.acl });
    return { name, sizeBytes, etag: etagOf(object), modifiedMs: details.modifiedMs, isPublic };
  });
  return { objects: current, next, hasPolicy: objects.buckets.settings(bucket).policy !== null };
}

function describe(version: Version): StoredVersion {
  const { id, name, publication } = version;
  const position = { id, name, versionId: version.details.foreignId ?? "null", order: publication.order };
  if (version.kind === "deleteMarker")
    return { ...position, modifiedMs: publication.atMs, etag: null, sizeBytes: 0, attributes: {} };
  const { modifiedMs, acl, tags, retention, legalHold } = version.details;
  const attributes = { acl, tags, retention, legalHold };
  return { ...position, modifiedMs, etag: etagOf(version), sizeBytes: version.sizeBytes, attributes };
}

export function putMarker({ objects }: OperatorContext, { bucket, name, version }: RequestOf<"putMarker">) {
  return restoreMarker({ bucket, name }, versionIn(version), objects, objects.importedVersions.placer());
}

/**
 * Stores one version with the id and the position that it has in the source.
 *
 * - `proof` is a digest of the content, from the source's ETag or checksum. Bytes that differ from it are rejected.
 * - `cover` is the delete marker that hides this version in the source. It is stored first, so that a deleted object
 *   never becomes visible in cask.
 * - The *placer* reserves the id and publishes the version, unless that would undo what a client has done in cask. Once
 *   clients have changed the bucket, it needs `access`, the digest of the bucket's access settings in the source.
 */
export function putObject(
  { objects, multipart }: OperatorContext,
  { file, version, isMultipart, isEncrypted, proof, cover, access }: RequestOf<"putObject">,
  body: BodyReader,
  signal: AbortSignal,
): Promise<void> {
  const object = { ...fileIn(file), sha1: isMultipart ? "" : undefined };
  const provenBody = provenBy(proof, body);
  const tested = withChecksumTest(object.checksums, proof, provenBody);
  return restoreVersion(object, versionIn(version), tested.body, {
    objects,
    multipart,
    signal,
    placer: objects.importedVersions.placer(access),
    cover: cover === undefined ? undefined : versionIn(cover),
    hasValidChecksum: tested.isValid,
    requested: isEncrypted ? "master" : undefined,
    expected: undefined,
    observerOf: partObserver,
  });
}
