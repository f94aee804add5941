/** Translates MinIO's objects into what a restore takes. */

import { CHECKSUM_PREFIX, type Checksums } from "../../api/s3/content/checksums.ts";
import { fileIn } from "../../api/schemas/restore-line.ts";
import { importedId } from "../../model/metadata/foreign-ids.ts";
import { checkObjectKey } from "../../model/metadata/object-key.ts";
import type { Restorable, RestoredVersion } from "../../model/objects/restore.ts";
import type { SourceBucket } from "./buckets.ts";
import { type Part, partsOf } from "./content.ts";
import { Cursor } from "./format/cursor.ts";
import { hmac, type ObjectKey, openPackage } from "./format/encryption.ts";
import { readXlMeta, type XlVersion } from "./format/xl-meta.ts";
import { descriptionIn, lockIn, tagsIn } from "./headers.ts";
import type { Problems } from "./problems.ts";
import type { Volume } from "./volume.ts";

const CHECKSUM_FLAGS = [
  [2, "sha256", 32],
  [4, "sha1", 20],
  [8, "crc32", 4],
  [16, "crc32c", 4],
  [256, "crc64nvme", 8],
] as const;
const OF_PARTS = 64;
const OF_FULL_OBJECT = 512;

export interface SourceVersion {
  readonly position: RestoredVersion;
  /** Missing in a delete marker. */
  readonly object?: Restorable;
  readonly parts: readonly Part[];
  readonly isEncrypted?: boolean;
}

export interface SourceObject {
  readonly bucket: string;
  readonly name: string;
  /** The oldest first. */
  readonly versions: readonly SourceVersion[];
  /** The total size of all versions. */
  readonly sizeBytes: number;
  /** What it takes in memory until it is copied. */
  readonly metadataBytes: number;
}

/**
 * An object with a problem in its current version is left out whole, or an older version would become current.
 * A noncurrent version with a problem is left out alone.
 */
export async function* objectsOf(
  volume: Volume,
  buckets: readonly SourceBucket[],
  problems: Problems,
): AsyncGenerator<SourceObject> {
  for (const bucket of buckets) {
    for await (const folder of volume.objectsIn(bucket.name, problems)) {
      const name = folder.slice(bucket.name.length + 1).replace(/__XLDIR__$/, "/");
      const location = { volume, folder, bucket: bucket.name, name };
      const object = await problems.attempt(`${bucket.name}/${name}`, () =>
        readObject(location, bucket.settings, problems),
      );
      if (object?.versions.length) yield object;
    }
  }
}

/**
 * Reads every byte. Returns the versions without the damaged noncurrent ones, and rejects if the current one is
 * damaged.
 */
export async function intactVersions(object: SourceObject, problems: Problems): Promise<SourceVersion[]> {
  const intact: SourceVersion[] = [];
  for (const version of object.versions) {
    try {
      for (const part of version.parts) for await (const _chunk of part.read());
      intact.push(version);
    } catch (error) {
      if (version === object.versions.at(-1)) throw error;
      problems.add(noncurrent(object, version.position), error);
    }
  }
  return intact;
}

interface LocationInVolume {
  readonly volume: Volume;
  readonly folder: string;
  readonly bucket: string;
  readonly name: string;
}

function noncurrent({ bucket, name }: Pick<SourceObject, "bucket" | "name">, { foreignId }: RestoredVersion): string {
  return `${bucket}/${name}: the noncurrent version ${foreignId}`;
}

function readObject(location: LocationInVolume, settings: SourceBucket["settings"], problems: Problems): SourceObject {
  const { volume, folder, bucket, name } = location;
  checkObjectKey(name);
  const bytes = volume.read(`${folder}/xl.meta`);
  const stored = readXlMeta(bytes, volume.hashes).reverse();
  const versions: SourceVersion[] = [];
  let shownMs = 0;
  for (const [i, version] of stored.entries()) {
    const foreignId = version.id;
    const isVersioned = foreignId !== "null";
    if (!settings.versioning && (isVersioned || !version.data))
      throw new Error("it has versions, but its bucket has no versioning");
    // Versions may share a millisecond, so their position decides.
    shownMs = Math.max(shownMs, version.modifiedMs);
    const id = importedId({ bucket, name }, foreignId);
    const position = { id, foreignId, isVersioned, shownMs, order: [shownMs, "", i] as const };
    try {
      versions.push(readVersion(location, version, position));
    } catch (error) {
      if (version === stored.at(-1)) throw error;
      problems.add(noncurrent(location, position), error);
    }
  }
  const sizeBytes = versions.flatMap(({ parts }) => parts).reduce((sum, part) => sum + part.sizeBytes, 0);
  return { bucket, name, versions, sizeBytes, metadataBytes: bytes.length };
}

function readVersion(
  { volume, folder, bucket, name }: LocationInVolume,
  version: XlVersion,
  position: RestoredVersion,
): SourceVersion {
  const { internal, data } = version;
  if (internal.get("transition-status")?.length) throw new Error("its data is in a remote tier");
  if (internal.get("purgestatus")?.length) throw new Error("its deletion waits for replication");
  if (!data) return { position, parts: [] };
  const key = volume.masterKeys.objectKey(`${bucket}/${name}`.replace(/\/$/, ""), version);
  const parts = partsOf(volume, folder, version, key?.key);
  const partBytes = parts.map(({ sizeBytes }) => sizeBytes);
  const object = fileIn({ bucket, name, partBytes, sha1: "", expiresMs: null, ...attributesOf(version, key) });
  const isMultipart = parts.length > 1 || /-\d+$/.test(object.etag ?? "");
  return {
    position,
    parts,
    isEncrypted: key !== undefined,
    object: isMultipart ? object : { ...object, sha1: undefined },
  };
}

function attributesOf({ headers: stored, internal, modifiedMs }: XlVersion, key: ObjectKey | undefined) {
  const headers = new Map([...stored].map(([name, value]) => [name, value.toString("latin1")]));
  const checksum = internal.get("crc");
  return {
    modifiedMs,
    etag: etagOf(headers.get("etag") || undefined, key),
    checksums: checksumsIn(key && checksum ? openPackage(hmac(key.key, "object-checksum"), checksum) : checksum),
    ...descriptionIn(headers, key?.kmsKeyId === undefined ? undefined : `arn:aws:kms:${key.kmsKeyId}`),
    tags: tagsIn(stored.get("x-amz-tagging")?.toString()),
    ...lockIn(headers),
  };
}

function etagOf(stored: string | undefined, key: ObjectKey | undefined): string | undefined {
  if (!key || stored?.length !== 96) return stored;
  const plain = key.kmsKeyId === undefined && openPackage(hmac(key.key, "SSE-etag"), Buffer.from(stored, "hex"));
  return plain ? plain.toString("hex") : stored.slice(-32);
}

/** A copy may have inherited a checksum that is encrypted with another key. MinIO shows none then. */
function checksumsIn(bytes: Buffer | null | undefined): Checksums | undefined {
  if (!bytes?.length) return undefined;
  const input = new Cursor(bytes);
  const flags = input.varint();
  const [, algorithm, length = 0] = CHECKSUM_FLAGS.find(([flag]) => flags & flag) ?? [];
  if (!algorithm) return undefined;
  const isComposite = (flags & (OF_PARTS | OF_FULL_OBJECT)) === OF_PARTS && algorithm !== "crc64nvme";
  return {
    [CHECKSUM_PREFIX + algorithm]: input.take(length).toString("base64") + (isComposite ? `-${input.varint()}` : ""),
    [`${CHECKSUM_PREFIX}type`]: isComposite ? "COMPOSITE" : "FULL_OBJECT",
  };
}
