/** Version ids that another server has assigned. Applications may have stored them, so they stay valid after a move. */
import { hash } from "node:crypto";
import type { ObjectLocation } from "./protocol/metadata-protocol.ts";

/** The version ids that cask can keep, including `null`. */
export const IMPORTABLE_ID = /^[\w.+=/~-]{1,1024}$/;

/** The form of MinIO's version ids. */
export const FOREIGN_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** The row id of an imported version. Its time is zero, because new ids must exceed all others. */
export function importedId({ bucket, name }: ObjectLocation, foreignId: string): string {
  return hash("sha1", `${bucket}/${name}\0${foreignId}`).slice(0, 20).padStart(32, "0");
}

/** Returns the row id for a version id in a request. Some servers' ids look like cask's, so only their row tells. */
export function rowIdOf(location: ObjectLocation, versionId: string, findRow?: (id: string) => unknown): string {
  const imported = importedId(location, versionId);
  return FOREIGN_ID.test(versionId) || findRow?.(imported) ? imported : versionId;
}
