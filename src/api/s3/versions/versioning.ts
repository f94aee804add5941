import { hasCode, messageOf } from "../../../core/errors.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { FOREIGN_ID } from "../../../model/metadata/foreign-ids.ts";
import {
  type DeleteMarker,
  isDeleteMarker,
  type ObjectVersion,
  type Version,
  versionIdOf,
} from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { httpDate } from "../../http/transfer/dates.ts";
import { checkAccess } from "../auth/check-access.ts";
import { bodyXml, changeSettings, currentSettings, mustExist } from "../buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { invalidArgument, notImplemented, S3Error } from "../errors.ts";
import { checkElements, malformed } from "../xml.ts";

export const VERSION_ID = "x-amz-version-id";
export const DELETE_MARKER = "x-amz-delete-marker";

export const putVersioning: Answer = async (exchange) => {
  await configure(exchange, { versioning: versioningIn(await bodyXml(exchange, "VersioningConfiguration")) });
};

export function versioningIn(body: Readonly<Record<string, unknown>>): "Enabled" | "Suspended" {
  checkElements(body, ["Status", "MfaDelete", "MFADelete", "ExcludeFolders"]); // the last two are MinIO's
  const { Status: versioning, MFADelete = "Disabled", MfaDelete = MFADelete, ExcludeFolders = "false" } = body;
  if (ExcludeFolders !== "false") throw notImplemented("ExcludeFolders");
  if (MfaDelete !== "Disabled") throw notImplemented("MfaDelete");
  if (versioning !== "Enabled" && versioning !== "Suspended") throw malformed();
  return versioning;
}

export const getVersioning: Answer = async (exchange) => {
  const { versioning, objectLock } = await currentSettings(exchange);
  sendXml(exchange, "VersioningConfiguration", { Status: objectLock ? "Enabled" : versioning });
};

/** Answers a request that changes versioning or object lock. */
export async function configure(exchange: S3Exchange, changes: Partial<BucketSettings>): Promise<void> {
  await mustExist(exchange);
  await changeSettings(exchange, changes).catch((error: unknown) => {
    throw hasCode(error, "PRECONDITION_FAILED") ? new S3Error(409, "InvalidBucketState", messageOf(error)) : error;
  });
  sendEmpty(exchange, 200);
}

export function isVersionId(id: string): boolean {
  return /^(null|[0-9a-f]{32})$/.test(id) || FOREIGN_ID.test(id);
}

/** Returns a version, which may be a delete marker, or null. Without versioning, `null` is the only id. */
export async function lookUp(exchange: S3Exchange, place: ObjectLocation, id: string): Promise<Version | null> {
  const { objects } = exchange.context;
  const found = await objects.history.find({ ...place, id });
  if (found) return found;
  await mustExist(exchange, place.bucket);
  if (!isVersionId(id) && !(await objects.importedVersions.hasId(place, id)))
    throw invalidArgument("Invalid version id specified");
  if (objects.buckets.hasVersioning(place.bucket) || id === "null") return null;
  throw noSuchVersion(id);
}

/** Returns a version that is no delete marker, by default the current one. Noncurrent versions are never public. */
export async function findVersion(
  exchange: S3Exchange,
  place: ObjectLocation,
  id: string | undefined,
): Promise<ObjectVersion> {
  const { context, response } = exchange;
  const { objects } = context;
  const { bucket, name } = place;
  const ofPast = () => ({ action: exchange.action, bucket, scope: name, ...NEVER_PUBLIC });
  if (id === undefined || (id === "null" && !(await hasVersioning(exchange, bucket)))) {
    return objects.find(bucket, name).catch(async (error: unknown) => {
      if (!hasCode(error, "NOT_FOUND")) throw error;
      await mustExist(exchange, bucket);
      const showsMarker =
        (await objects.bucketRequests.hasVersioning(bucket)) &&
        isOfRequest(exchange, place) &&
        context.access.may(exchange, ofPast());
      const marker = showsMarker && (await objects.history.markerOn(bucket, name));
      if (marker) describeMarker(exchange, marker);
      throw error;
    });
  }
  const found = await lookUp(exchange, place, id);
  const current = objects.findUnguarded(bucket, name);
  if (current && current.id === found?.id) return current;
  checkAccess(exchange, ofPast(), "GET");
  if (!found) throw noSuchVersion(id);
  if (!isDeleteMarker(found)) return { ...found, expiresMs: null };
  if (!isOfRequest(exchange, place))
    throw new S3Error(400, "InvalidRequest", "the source of a copy is a delete marker");
  describeMarker(exchange, found);
  response.setHeader("last-modified", httpDate(found.publication.clockReadingsMs[0] ?? 0));
  throw new S3Error(405, "MethodNotAllowed", "the version is a delete marker", { ResourceType: "DeleteMarker" });
}

export async function hasVersioning({ context }: S3Exchange, bucket: string): Promise<boolean> {
  const { versioning, objectLock } = await context.objects.bucketRequests.settings(bucket);
  return (versioning ?? objectLock) !== undefined;
}

/** Whether this is the object in the request path, rather than a copy source. */
function isOfRequest({ request }: S3Exchange, { bucket, name }: ObjectLocation): boolean {
  return request.headers["x-amz-copy-source"] === undefined && request.bucket === bucket && request.key === name;
}

function describeMarker({ response }: S3Exchange, marker: DeleteMarker): void {
  response.setHeader(DELETE_MARKER, "true");
  response.setHeader(VERSION_ID, versionIdOf(marker));
}

/** Sets a version id header, unless the bucket never had versioning. */
export function setVersionHeader({ context, response }: S3Exchange, version: ObjectVersion, header = VERSION_ID): void {
  if (context.objects.buckets.hasVersioning(version.bucket)) response.setHeader(header, versionIdOf(version));
}

/** Like `setVersionHeader` for a read, which a peer may have answered because this node's settings are out of date. */
export async function setReadVersionHeader({ context, response }: S3Exchange, version: ObjectVersion): Promise<void> {
  if (await context.objects.bucketRequests.hasVersioning(version.bucket))
    response.setHeader(VERSION_ID, versionIdOf(version));
}

export function noSuchVersion(id: string): S3Error {
  return new S3Error(404, "NoSuchVersion", "", { VersionId: id });
}
