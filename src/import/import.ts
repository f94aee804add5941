/** `cask import`: fills a running cask from a running S3 server. docs/decisions/147-import-without-events.md has the reasons. */

import { CaskError, messageOf } from "../core/errors.ts";
import { formatBytes } from "../core/format.ts";
import { VERSION_OVERHEAD_BYTES } from "../takeover/survey.ts";
import { bringBucketDeletion, importBucket } from "./buckets.ts";
import { isRefusal } from "./destination.ts";
import type { Run } from "./run.ts";
import { hasStatus, type SourceConnection } from "./source/connection.ts";
import { inspectSource, isBucketAbsent } from "./source/server.ts";
import { importUsers } from "./users.ts";

const DELETIONS_UNKNOWN =
  "cask has got buckets of this server by a restore or a takeover, so an import could bring back what was deleted since";

export interface ImportOptions extends Omit<Run, "source" | "destination"> {
  readonly connection: SourceConnection;
  /** Empty: all. */
  readonly buckets: readonly string[];
}

/** Rejects with a CaskError if the source can't be read at all, or if cask fails. */
export async function importAll({ connection, buckets, ...options }: ImportOptions): Promise<void> {
  const source = await inspectSource(connection, buckets.length === 0).catch((error: unknown) => {
    const isOfCredentials = hasStatus(error, 403) || (error as Error).name === "CredentialsProviderError";
    const advice = isOfCredentials ? ". Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the source" : "";
    throw new CaskError("BAD_REQUEST", `can't read ${connection.url.origin}: ${messageOf(error)}${advice}`);
  });
  const destination = await options.cask.ask({ action: "describe", source: source.id });
  const run = { ...options, source, destination };

  const isCopy = isCopyOfSource(run);
  if (isCopy && buckets.length === 0)
    throw new CaskError("PRECONDITION_FAILED", `${DELETIONS_UNKNOWN}. Name the buckets that you want to import`);

  // Permissions come first, so that none that was withdrawn applies to new objects.
  if (source.isMinio) {
    await adoptMinioBehaviour(run);
    if (isCopy) run.problems.add("all users, service accounts and policies", DELETIONS_UNKNOWN);
    else await importUsers(run);
    run.print('Note: unfinished uploads, temporary credentials and the settings of "mc admin config" are not imported');
  } else {
    run.print("Note: S3 does not show users, access keys, their policies and quotas: create them in cask");
    run.print("Note: unfinished uploads are not imported");
  }

  const imported = new Set(destination.imported.buckets);
  for (const name of new Set(buckets.length > 0 ? buckets : [...source.buckets.keys(), ...imported])) {
    try {
      if (source.buckets.has(name) || !(await isBucketAbsent(source, name))) await importBucket(run, name);
      else if (imported.has(name)) await bringBucketDeletion(run, name);
      else throw new Error("the source has no such bucket");
    } catch (error) {
      if (error instanceof CaskError && !isRefusal(error)) throw error;
      run.problems.add(`the bucket ${name}`, error);
    }
  }
  if (run.isDryRun) checkSpace(run);
}

/** A restore and a takeover keep the creation times of buckets, but leave no record of what came from the source. */
function isCopyOfSource({ source, destination }: Run): boolean {
  return destination.otherBuckets.some(({ name, createdMs }) => source.buckets.get(name) === createdMs);
}

/** The origin switches CASK_MINIO_COMPAT on for all buckets, so it is only set in a cask without any. */
async function adoptMinioBehaviour({ cask, destination, isDryRun, print }: Run): Promise<void> {
  if (destination.isFromMinio) return;
  if (destination.bucketCount > 0) {
    const difference = "unlike MinIO, it applies the ACLs of uploads and keeps a slash at the start of a key";
    print(`Note: cask had buckets before, and keeps its behaviour: ${difference}, unless CASK_MINIO_COMPAT is true`);
  } else if (!isDryRun) await cask.ask({ action: "setMinioOrigin" });
}

function checkSpace({ destination: { roomBytes }, totals, problems, print }: Run): void {
  const neededBytes = totals.copiedBytes + totals.copied * VERSION_OVERHEAD_BYTES;
  const needs = `the import needs ${formatBytes(neededBytes)} of space`;
  if (roomBytes === null) print(`Note: ${needs}, but not all nodes know their free space`);
  else if (neededBytes <= roomBytes) print(`The space suffices: ${needs}, and ${formatBytes(roomBytes)} are free.`);
  else problems.add("not enough space", `${needs}, but only ${formatBytes(roomBytes)} are free`);
}
