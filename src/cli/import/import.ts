/**
 * `cask import`: fills a running cask from a running S3 server. docs/internals/decisions/147-import-without-events.md
 * has the
 * reasons.
 */

import { PROTOCOL_VERSION } from "../../api/schemas/import.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { SystemRandom } from "../../core/random.ts";
import type { ClaimedBucket } from "../../model/objects/imports/imported-buckets.ts";
import { VERSION_OVERHEAD_BYTES } from "../../server/takeover/survey.ts";
import { bringBucketDeletion, importBucket } from "./buckets.ts";
import { type CopiedBucket, compareBucket, compareBucketNames } from "./comparison.ts";
import { isRefusal } from "./destination.ts";
import { NO_SUCH_BUCKET, startAfresh } from "./fresh-starts.ts";
import { isOfSource, mayBeOfSource, provenIdOf } from "./identity.ts";
import type { Run } from "./run.ts";
import { hasStatus, type SourceConnection } from "./source/connection.ts";
import { inspectSource, isBucketAbsent } from "./source/server.ts";
import { Switches } from "./switches.ts";
import { importUsers } from "./users.ts";

const DELETIONS_UNKNOWN =
  "cask has buckets from this server that came from a restore or a takeover, so an import could bring back what was deleted since";

const UNSEEN =
  "the source does not list it, but is not proven to be the server and account that it came from. If it was deleted there, delete it in cask. Otherwise name the buckets to import";

const SHOWN_NAMES_MAX_COUNT = 20;

export interface ImportOptions
  extends Omit<
    Run,
    "source" | "destination" | "switches" | "named" | "afresh" | "hasOutdatedKeys" | "takesDeleteMarkers"
  > {
  readonly connection: SourceConnection;
  /** Empty: all. */
  readonly buckets: readonly string[];
}

/** Rejects with a CaskError if the source can't be read at all, or if cask fails. */
export async function importAll({ connection, buckets, ...options }: ImportOptions): Promise<void> {
  let run = await begin(connection, buckets, options);
  const { source, destination } = run;
  if (isCopyOfSource(run) && buckets.length === 0)
    throw new CaskError("PRECONDITION_FAILED", `${DELETIONS_UNKNOWN}. Name the buckets that you want to import`);

  if (source.isMinio) await adoptMinioBehaviour(run);
  const { started, finished } = await startAfresh(run);
  run = { ...run, switches: run.switches.without(started) };

  // Permissions come before objects, so that none that was withdrawn applies to new ones.
  if (source.isMinio) {
    const refusal = refusalOfUsers(run);
    if (refusal !== undefined) run.problems.add("all users, service accounts and policies", refusal);
    else await noteUnfrozenUsers(run, started);
    const currentKeys = refusal === undefined ? await importUsers(run) : new Set<string>();
    run = { ...run, hasOutdatedKeys: destination.imported.keys.some((name) => !currentKeys.has(name)) };
    run.print('Note: unfinished uploads, temporary credentials and the settings of "mc admin config" are not imported');
  } else {
    run.print("Note: S3 does not show users, access keys, their policies and quotas: create them in cask");
    run.print("Note: unfinished uploads are not imported");
  }

  const copied = await importBuckets(run, finished);
  if (run.isDryRun) checkSpace(run);
  else for (const bucket of copied) await compareBucket(run, bucket);

  const { claimedBuckets } = await run.cask.ask({ action: "describe", source: source.id });
  if (!run.isDryRun) await compareBucketNames(run, buckets.length === 0, copied, claimedBuckets);
  if (buckets.length === 0) nameUnlistedBuckets(run, claimedBuckets);

  const isEqual = run.problems.count === 0 && run.totals.differences === 0;
  if (isEqual && run.deletes && !run.isDryRun)
    for (const { name } of copied) await run.cask.ask({ action: "noteLastRun", bucket: name });
}

/** Finds out what the source is, and what cask has from it. */
async function begin(
  connection: SourceConnection,
  named: readonly string[],
  options: Omit<ImportOptions, "connection" | "buckets">,
): Promise<Run> {
  const { cask, isDryRun } = options;
  const unreadable = (error: unknown): never => {
    if (error instanceof CaskError) throw error;
    const isOfCredentials = hasStatus(error, 403) || (error as Error).name === "CredentialsProviderError";
    const advice = isOfCredentials ? ". Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the source" : "";
    throw new CaskError("BAD_REQUEST", `can't read ${connection.url.origin}: ${messageOf(error)}${advice}`);
  };
  const unproven = await inspectSource(connection, named.length === 0).catch(unreadable);
  const described = await cask.ask({ action: "describe", source: unproven.id });
  if ((described.protocolVersion ?? 0) < PROTOCOL_VERSION)
    throw new CaskError("NOT_BUILT", "the node is too old for this command: upgrade all nodes");
  const id = await provenIdOf({ source: unproven, cask }, described.claimedBuckets, new SystemRandom()).catch(
    unreadable,
  );
  const source = { ...unproven, id };
  const destination = id === unproven.id ? described : await cask.ask({ action: "describe", source: id });

  const namesOf = (isWanted: (claimed: ClaimedBucket) => boolean) =>
    destination.claimedBuckets.filter(isWanted).map(({ name }) => name);
  const afresh = new Set(namesOf(({ name, canStartAfresh }) => canStartAfresh && named.includes(name)));
  const ownBuckets = namesOf((claimed) => isOfSource(claimed, source));
  const switches = new Switches(cask, ownBuckets, isDryRun);
  return {
    ...options,
    source,
    destination,
    switches,
    named,
    afresh,
    hasOutdatedKeys: false,
    takesDeleteMarkers: new Map(),
  };
}

/** Resolves with the buckets that were not left out. */
async function importBuckets(run: Run, finished: ReadonlySet<string>): Promise<CopiedBucket[]> {
  const copied: CopiedBucket[] = [];
  const { source, destination, named } = run;
  const imported = new Set(destination.imported.buckets);
  for (const name of new Set(named.length > 0 ? named : [...source.buckets.keys(), ...imported])) {
    if (finished.has(name)) continue;
    try {
      if (source.buckets.has(name) || !(await isBucketAbsent(source, name))) copied.push(await importBucket(run, name));
      else if (imported.has(name)) await bringBucketDeletion(run, name);
      else throw new Error(NO_SUCH_BUCKET);
    } catch (error) {
      if (error instanceof CaskError && !isRefusal(error)) throw error;
      run.problems.add(`the bucket ${name}`, error);
    }
  }
  return copied;
}

/** Names the imported buckets that the source does not list, and that this run may not delete. */
function nameUnlistedBuckets({ source, problems, print }: Run, claims: readonly ClaimedBucket[]): void {
  const ofOthers: string[] = [];
  for (const claimed of claims) {
    const { name } = claimed;
    if (claimed.isDeleted || claimed.source === source.id || source.buckets.has(name)) continue;
    if (mayBeOfSource(claimed, claims, source)) problems.add(`the bucket ${name}`, UNSEEN);
    else ofOthers.push(name);
  }
  if (ofOthers.length === 0) return;
  const shown = ofOthers.length > SHOWN_NAMES_MAX_COUNT ? [...ofOthers.slice(0, SHOWN_NAMES_MAX_COUNT), "…"] : ofOthers;
  print(
    `Note: cask keeps ${formatCount(ofOthers.length, "bucket")} from other addresses or access keys: ${shown.join(", ")}`,
  );
}

/** A deleted bucket counts as switched, so its fresh start may be what lets the source overwrite and delete users. */
async function noteUnfrozenUsers(run: Run, started: ReadonlySet<string>): Promise<void> {
  const { source, destination, switches } = run;
  const wasFrozen = destination.claimedBuckets.some(
    (claimed) => started.has(claimed.name) && isOfSource(claimed, source),
  );
  if (!wasFrozen || (await switches.includesAny())) return;
  const follow = run.isDryRun ? "would follow" : "follow";
  run.print(
    `Note: no other bucket of this source is switched, so imported users and policies ${follow} the source again`,
  );
}

function refusalOfUsers(run: Run): string | undefined {
  const { source, destination } = run;
  if (isCopyOfSource(run)) return DELETIONS_UNKNOWN;
  const hasUsers = destination.imported.keys.length + destination.imported.policies.length > 0;
  const isProven = source.hasDeploymentId || destination.claimedBuckets.some((claimed) => claimed.source === source.id);
  if (hasUsers && !isProven)
    return "nothing proves that this is the server from which cask has its users. Use MinIO's root credentials";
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
