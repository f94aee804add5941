import { opendir, readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { fieldsOf } from "../../../core/errors.ts";
import { digestOfPlace } from "../../../core/place.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import type { Remains } from "../../metadata/store/versions/erasure.ts";
import { PURGED_PLACES } from "../../metadata/store/versions/purged-places.ts";

const PAGE_COUNT = 200;

/** With more places, the result speaks for all. */
const PLACES_MAX_COUNT = 100;

const ABSENT_CODES: readonly unknown[] = ["ENOENT", "ENOTDIR", "ENAMETOOLONG"];

/**
 * A takeover changes none of MinIO's files, so that the operator can go back, and neither does a purge. MinIO keeps
 * each object in a folder with the name of its key. Returns the purged places that have one, or null.
 */
export async function remainsOfMinio(
  volume: string,
  { records }: Pick<MetadataStore, "records">,
): Promise<Remains | null> {
  if (!(await hasBucketFolder(volume))) return null;
  const why = `MinIO's files in ${volume} are as the takeover has left them. Delete its bucket folders and .minio.sys`;
  const places: string[] = [];
  for (let page = records.keys(PURGED_PLACES, PAGE_COUNT); page.length > 0;) {
    for (const place of page) if (await mayExist(join(volume, place))) places.push(digestOfPlace(place));
    if (places.length > PLACES_MAX_COUNT) return { why };
    page = records.keys(PURGED_PLACES, PAGE_COUNT, page.at(-1));
  }
  return { why, places };
}

/** An empty folder only declares a bucket. */
async function hasBucketFolder(volume: string): Promise<boolean> {
  for (const entry of await readdir(volume, { withFileTypes: true })) {
    if (!entry.isDirectory() || !/^[a-z0-9][a-z0-9.-]+$/i.test(entry.name)) continue;
    const folder = await opendir(join(volume, entry.name)).catch(() => null);
    if (!folder) return true;
    for await (const _first of folder) return true;
  }
  return false;
}

function mayExist(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    (error: unknown) => !ABSENT_CODES.includes(fieldsOf(error)["code"]),
  );
}
