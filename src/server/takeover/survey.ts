/** Reads all metadata of a volume, and writes nothing. */

import * as v from "valibot";
import type { Config } from "../../config/config.ts";
import { diskOf } from "../../config/minio/folder.ts";
import { MINIO_FOLDER } from "../../config/minio/takeover-state.ts";
import { messageOf } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { text } from "../../core/json.ts";
import { MIB } from "../../core/limits.ts";
import { stageReserveOf } from "../../core/space-policy.ts";
import { addressRuleNotes } from "./address-rules.ts";
import { readBuckets, type SourceBucket } from "./buckets.ts";
import { readConfig } from "./content.ts";
import { readIam, type SourceIam } from "./iam.ts";
import { objectsOf } from "./objects.ts";
import { Blocker, jsonParser, type Problems, refusal, shortLine, unsupportedFormat } from "./problems.ts";
import type { Volume } from "./volume.ts";

/** The row, its indexes and the footer of one version. */
export const VERSION_OVERHEAD_BYTES = 2_048;

const formatIn = jsonParser(v.object({ format: text }));
const serverConfigIn = jsonParser(
  v.object({ api: v.nullish(v.object({ _: v.nullish(v.array(v.object({ key: text, value: text }))) })) }),
);

/** The features of MinIO that are not copied, by the folders that reveal their use. */
const NOT_COPIED = {
  multipart: "unfinished multipart uploads are not copied",
  "config/iam/sts": "temporary credentials are not copied: clients must ask for new ones",
  "config/history": 'settings made with "mc admin config" are not copied: set them as variables (see docs/server.md)',
};

/** All of a volume except its objects, which may not fit into memory. */
export interface Setup {
  readonly buckets: readonly SourceBucket[];
  readonly iam: SourceIam;
  readonly notes: readonly string[];
}

export interface Survey extends Setup {
  readonly objectCount: number;
  readonly versionCount: number;
  readonly sizeBytes: number;
}

/** Throws BAD_CONFIG unless the volume is MinIO's only drive, in a format that cask reads. */
export function assertSingleDrive(volume: Volume): void {
  let what: string;
  try {
    const { format } = formatIn(volume.read(`${MINIO_FOLDER}/format.json`, MIB));
    if (format === "xl-single") return;
    what = format === "xl" ? "It is one of several drives" : `It has the format "${shortLine(format)}"`;
  } catch (error) {
    what = `It has an unknown format (${MINIO_FOLDER}/format.json: ${messageOf(error)})`;
  }
  const { message, advice } = unsupportedFormat(what);
  throw refusal(volume.folder, `${message}.\n${advice}`);
}

export async function readSetup(volume: Volume, config: Config, problems: Problems): Promise<Setup> {
  await problems.attempt("MinIO's configuration", () => checkServerConfig(volume));
  const iam = await readIam(volume, config.CASK_ACCESS_KEYS, problems);
  const notes = [...iam.notes];
  for (const [folder, note] of Object.entries(NOT_COPIED)) {
    if (await volume.hasObjectsIn(`${MINIO_FOLDER}/${folder}`)) notes.push(note);
  }
  const buckets = await readBuckets(volume, config, problems);
  if (config.CASK_TRUSTED_PROXIES.length === 0) notes.push(...addressRuleNotes(buckets, iam));
  return { iam, notes: notes.map(shortLine), buckets };
}

async function checkServerConfig(volume: Volume): Promise<void> {
  const folder = `${MINIO_FOLDER}/config/config.json`;
  if (!volume.stat(folder)) return;
  const { api } = serverConfigIn(volume.masterKeys.openConfig(folder, await readConfig(volume, folder)));
  if (api?._?.some(({ key, value }) => key === "root_access" && value === "off"))
    throw new Error("it has root_access=off, but cask's root user always works");
}

export async function survey(
  volume: Volume,
  config: Config,
  problems: Problems,
  onProgress?: (objectCount: number) => void,
): Promise<Survey> {
  const found = { ...(await readSetup(volume, config, problems)), objectCount: 0, versionCount: 0, sizeBytes: 0 };
  for await (const { versions, sizeBytes } of objectsOf(volume, found.buckets, problems)) {
    found.objectCount++;
    found.versionCount += versions.length;
    found.sizeBytes += sizeBytes;
    onProgress?.(found.objectCount);
  }
  return found;
}

export function summaryOf({ buckets, iam, objectCount, versionCount, sizeBytes }: Survey): string {
  const objects = `${formatCount(objectCount, "object")} (${formatCount(versionCount, "version")}, ${formatBytes(sizeBytes)})`;
  const policies = iam.policies.size === 1 ? "1 policy" : `${iam.policies.size} policies`;
  return `${objects} in ${formatCount(buckets.length, "bucket")}, ${formatCount(iam.keys.length, "access key")} and ${policies}`;
}

/** Adds a problem if so much does not fit into the data folder. Returns a sentence with both figures. */
export function checkSpace(
  wanted: Pick<Survey, "sizeBytes" | "versionCount">,
  config: Config,
  problems: Problems,
): string {
  const root = config.CASK_DISK_BACKEND_ROOT;
  const { freeBytes, sizeBytes: totalBytes } = diskOf(root);
  const reserveBytes = Math.max(config.CASK_KEEP_FREE, stageReserveOf(totalBytes));
  const neededBytes = wanted.sizeBytes + wanted.versionCount * VERSION_OVERHEAD_BYTES + reserveBytes;
  const figures = `the copy needs ${formatBytes(neededBytes)} of space, including a reserve of ${formatBytes(reserveBytes)}, and ${formatBytes(freeBytes)} are free`;
  if (neededBytes > freeBytes)
    problems.add(
      root,
      new Blocker(figures, "Free some space, or set CASK_DISK_BACKEND_ROOT to a folder on another disk."),
    );
  return figures;
}
