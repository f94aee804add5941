/** Version ids that MinIO has assigned. Applications may have stored them, so they stay valid after a takeover. */
import { hash } from "node:crypto";
import type { ObjectLocation } from "../peer/metadata-protocol.ts";

export const FOREIGN_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The row id of an imported version. Its time is zero, because new ids must exceed all others. */
export function importedId({ bucket, name }: ObjectLocation, foreignId: string): string {
  return hash("sha1", `${bucket}/${name}\0${foreignId}`).slice(0, 20).padStart(32, "0");
}

/** Returns the row id for a version id in a request. */
export function rowIdOf(location: ObjectLocation, versionId: string): string {
  return FOREIGN_ID.test(versionId) ? importedId(location, versionId) : versionId;
}
