/** `cask import`: fills a running cask from a running S3 server. docs/decisions/147-import-without-events.md has the reasons. */

import { CaskError, messageOf } from "../core/errors.ts";
import { formatBytes } from "../core/format.ts";
import { VERSION_OVERHEAD_BYTES } from "../takeover/survey.ts";
import { bringBucketDeletion, importBucket } from "./buckets.ts";
import { isRefusal } from "./destination.ts";
import { isOfOtherKey, isOfSource, mayBeOfAccount } from "./identity.ts";
import type { Run } from "./run.ts";
import { hasStatus, type SourceConnection } from "./source/connection.ts";
import { inspectSource, isBucketAbsent } from "./source/server.ts";
import { Switches } from "./switches.ts";
import { importUsers } from "./users.ts";

const DELETIONS_UNKNOWN =
  "cask has buckets from this server that came from a restore or a takeover, so an import could bring back what was deleted since";

const UNSEEN =
  "the source does not list it, but it may belong to another account. If it was deleted there, delete it in cask. Otherwise name the buckets to import";

export interface ImportOptions extends Omit<Run, "source" | "destination" | "switches" | "hasOutdatedKeys"> {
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
  if (destination.claimedBuckets === undefined)
    throw new CaskError("NOT_BUILT", "the node is too old for this command: upgrade all nodes");
  const ownBuckets = destination.claimedBuckets.filter((claimed) => isOfSource(claimed, source));
  const switches = new Switches(
    options.cask,
    ownBuckets.map(({ name }) => name),
    options.isDryRun,
  );
  let run: Run = { ...options, source, destination, switches, hasOutdatedKeys: false };

  if (isCopyOfSource(run) && buckets.length === 0)
    throw new CaskError("PRECONDITION_FAILED", `${DELETIONS_UNKNOWN}. Name the buckets that you want to import`);

  // Permissions come first, so that none that was withdrawn applies to new objects.
  if (source.isMinio) {
    await adoptMinioBehaviour(run);
    const refusal = refusalOfUsers(run);
    if (refusal !== undefined) run.problems.add("all users, service accounts and policies", refusal);
    const currentKeys = refusal === undefined ? await importUsers(run) : new Set<string>();
    run = { ...run, hasOutdatedKeys: destination.imported.keys.some((name) => !currentKeys.has(name)) };
    run.print('Note: unfinished uploads, temporary credentials and the settings of "mc admin config" are not imported');
  } else {
    run.print("Note: S3 does not show users, access keys, their policies and quotas: create them in cask");
    run.print("Note: unfinished uploads are not imported");
  }

  await importBuckets(run, buckets);
  if (buckets.length === 0) nameUnseenBuckets(run);
  if (run.isDryRun) checkSpace(run);
}

/** `named`: the buckets that the operator has named. Empty: all. */
async function importBuckets(run: Run, named: readonly string[]): Promise<void> {
  const { source, destination } = run;
  const imported = new Set(destination.imported.buckets);
  for (const name of new Set(named.length > 0 ? named : [...source.buckets.keys(), ...imported])) {
    try {
      if (source.buckets.has(name) || !(await isBucketAbsent(source, name))) await importBucket(run, name);
      else if (imported.has(name)) await bringBucketDeletion(run, name);
      else throw new Error("the source has no such bucket");
    } catch (error) {
      if (error instanceof CaskError && !isRefusal(error)) throw error;
      run.problems.add(`the bucket ${name}`, error);
    }
  }
}

/** A bucket that another access key has seen may belong to another account, so this one can't tell whether it is deleted. */
function nameUnseenBuckets(run: Run): void {
  const { source, destination, problems, print } = run;
  for (const claimed of destination.claimedBuckets) {
    const { name } = claimed;
    if (claimed.isDeleted || !isOfOtherKey(claimed, source) || source.buckets.has(name)) continue;
    if (mayBeOfAccount(claimed, run)) problems.add(`the bucket ${name}`, UNSEEN);
    else print(`Note: the bucket ${name} came from the same address with another access key, and stays as it is`);
  }
}

function refusalOfUsers(run: Run): string | undefined {
  const { source, destination } = run;
  if (isCopyOfSource(run)) return DELETIONS_UNKNOWN;
  // Policies name buckets, so those of a staging server would reach production's bucket of the same name.
  const namesake = destination.claimedBuckets.find(
    (claimed) => !claimed.isDeleted && source.buckets.has(claimed.name) && !isOfSource(claimed, source),
  );
  const advice = "Create those that you need in cask";
  return namesake && `they could reach the bucket ${namesake.name}, which cask has from another server. ${advice}`;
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
  else if (neededBytes <= roomBytes) print(`There is enough space: ${needs}, and ${formatBytes(roomBytes)} are free.`);
  else problems.add("not enough space", `${needs}, but only ${formatBytes(roomBytes)} are free`);
}
