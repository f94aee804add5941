/**
 * Decides whether the source is the server of an earlier run, and a bucket the one that was imported under its name.
 *
 * An address and an access key prove neither: two servers from one template may be reached through the same tunnel, and
 * a server that has lost its disk starts empty. The proofs are MinIO's deployment id, a bucket's unchanged creation
 * date, and a version that both sides have with the same date, size and ETag. One proven bucket proves its server.
 */

import type { StoredVersion, VersionIdentity } from "../../api/schemas/import.ts";
import type { Random } from "../../core/random.ts";
import type { BucketSettings } from "../../model/buckets/settings.ts";
import { type ClaimedBucket, OTHER_BUCKET } from "../../model/objects/imports/imported-buckets.ts";
import { accessDigestOf, haveSame } from "../../model/objects/imports/settings.ts";
import type { DestinationClient } from "./destination.ts";
import { contentOf } from "./plan.ts";
import type { Run } from "./run.ts";
import { hasStatus } from "./source/connection.ts";
import { type ListedBucket, listAgain } from "./source/listing.ts";
import type { Source } from "./source/server.ts";
import { readVersioning, type SourceBucket } from "./source/settings.ts";

const SAMPLES_PER_PAGE = 20;

type Sides = Pick<Run, "source" | "cask">;

/** What the source has of a sample of a bucket's versions in cask. */
type Overlap = "a version" | "all keys" | "too little" | "nothing to compare";

/**
 * Returns the id under which this run records its work. Unless it is a deployment id, `source.id` has only the address
 * and the account. A run continues an earlier id with these only on proof, and otherwise gets a new one. So all buckets
 * with one id come from one server, and a second server never proves itself by the buckets that it has brought.
 */
export async function provenIdOf(
  { source, cask }: Sides,
  claims: readonly ClaimedBucket[],
  random: Random,
): Promise<string> {
  const candidates = claims.filter((claimed) => accountOf(claimed.source) === source.id);
  if (source.hasDeploymentId || candidates.length === 0) return source.id;
  const dated = candidates.find((claimed) => hasSameDate(claimed, source));
  if (dated) return dated.source;
  for (const claimed of candidates) {
    if (!claimed.isDeleted && (await hasCommonVersion({ source, cask }, claimed.name))) return claimed.source;
  }
  return `${source.id} ${random.hex(16)}`;
}

/**
 * Whether the id or the creation date shows that an imported bucket is this source's. A script that sets up two servers
 * may create both buckets in the same second, so a date without milliseconds counts only at the same address.
 */
export function isOfSource(claimed: ClaimedBucket, source: Source): boolean {
  const isExactDate = claimed.createdMs !== null && claimed.createdMs % 1_000 !== 0;
  return (
    claimed.source === source.id || (hasSameDate(claimed, source) && (isExactDate || hasSameAddress(claimed, source)))
  );
}

/**
 * Returns the source in the bucket's claim, if this source is to take its place. Rejects unless the bucket is the one
 * that cask has imported under this name.
 */
export async function formerSourceOf(run: Run, bucket: SourceBucket): Promise<string | undefined> {
  const claimed = run.destination.claimedBuckets.find(({ name }) => name === bucket.name);
  if (!claimed || claimed.isDeleted || isOfSource(claimed, run.source)) return undefined;
  if (await isRecognized(run, bucket, claimed)) return claimed.source;
  throw new Error(OTHER_BUCKET);
}

/**
 * Whether a bucket that is not proven to be this source's may still be: it came from the same address and account, or
 * from the same server as one of this source's buckets. A claim of release 0.8 has only an address.
 */
export function mayBeOfSource(claimed: ClaimedBucket, claims: readonly ClaimedBucket[], source: Source): boolean {
  const idsOf = (each: ClaimedBucket) => [each.source, each.firstSource];
  const isSibling = (other: ClaimedBucket) =>
    isOfSource(other, source) && idsOf(other).some((id) => idsOf(claimed).includes(id));
  return hasSameAccount(claimed, source) || claims.some(isSibling);
}

async function isRecognized(run: Run, bucket: SourceBucket, claimed: ClaimedBucket): Promise<boolean> {
  const { source } = run;
  const hasRealDates = !source.isGateway && claimed.createdMs !== null && bucket.settings.createdMs !== null;
  // Some providers give a bucket a new date when its policy changes, so at the same address a version may still prove
  // it.
  if (!source.isGateway && !hasSameAddress(claimed, source) && !hasSameDate(claimed, source)) return false;
  switch (await overlapOf(run, bucket)) {
    case "a version":
      return true;
    case "nothing to compare":
      // An empty bucket has nothing to lose. But two real creation dates prove two buckets.
      return hasSameDate(claimed, source) || (!hasRealDates && hasSameAddress(claimed, source));
    case "all keys":
      return !hasRealDates && hasSameAccount(claimed, source) && (await goesOnWithoutProof(run, bucket, claimed));
    case "too little":
      return false;
  }
}

/**
 * Without creation dates, no proof is left once applications have overwritten every object, although such a move must
 * go on. It does if the operator has asked for a mirror with `--delete`, and if nothing can be deleted or published:
 * the source has every single key, neither side has versioning, both have the same access settings and lifecycle
 * rules, and the bucket is not switched. It then gets a new id, so it proves nothing about the others.
 */
async function goesOnWithoutProof(run: Run, bucket: SourceBucket, claimed: ClaimedBucket): Promise<boolean> {
  const { source, cask, deletes, switches, print } = run;
  if (!deletes || bucket.settings.versioning) return false;
  const present = await settingsInCask(cask, bucket, claimed);
  if (present.versioning || !hasSameRules(bucket, present) || (await switches.includes(bucket.name))) return false;
  for await (const { versions } of cask.pagesOf(bucket.name)) {
    for (const { name } of versions) if ((await listAgain(source, bucket, name)).versions.length === 0) return false;
  }
  print(
    `Note: the bucket ${bucket.name} has the same keys as in cask, but other objects, which replace them. ` +
      'If this is another server, undo that with "cask rollback"',
  );
  return true;
}

/** A dry run in the name of the claim's own source leaves the claim as it is. */
async function settingsInCask(
  cask: DestinationClient,
  { name, settings }: SourceBucket,
  { source }: ClaimedBucket,
): Promise<BucketSettings> {
  const opened = await cask.ask({ action: "openBucket", bucket: name, source, settings, isDryRun: true });
  return opened.settings;
}

function hasSameRules({ settings, unknown }: SourceBucket, present: BucketSettings): boolean {
  if (unknown.has("policy") || unknown.has("lifecycle rules")) return false;
  return accessDigestOf(settings) === accessDigestOf(present) && haveSame("lifecycle rules", settings, present);
}

async function hasCommonVersion(sides: Sides, name: string): Promise<boolean> {
  try {
    const settings = await readVersioning(sides.source, name);
    return (await overlapOf(sides, { name, settings })) === "a version";
  } catch (error) {
    if (hasStatus(error, 403, 404)) return false;
    throw error;
  }
}

async function overlapOf({ source, cask }: Sides, bucket: ListedBucket): Promise<Overlap> {
  let isEmpty = true;
  let hasAllKeys = true;
  for await (const stored of sampleOf(cask, bucket.name)) {
    const { versions } = await listAgain(source, bucket, stored.name);
    const isSame = (listed: VersionIdentity) =>
      listed.modifiedMs === stored.modifiedMs && contentOf(listed) === contentOf(stored);
    if (versions.some(isSame)) return "a version";
    isEmpty = false;
    hasAllKeys &&= versions.length > 0;
  }
  if (isEmpty) return "nothing to compare";
  return hasAllKeys ? "all keys" : "too little";
}

async function* sampleOf(cask: DestinationClient, bucket: string): AsyncGenerator<StoredVersion> {
  for await (const { versions } of cask.pagesOf(bucket)) {
    // It begins at the end, because where keys contain a date, the latest objects are the last to be deleted.
    const stride = Math.ceil(versions.length / SAMPLES_PER_PAGE);
    yield* versions.toReversed().filter((_, i) => i % stride === 0);
  }
}

function hasSameDate({ name, createdMs }: ClaimedBucket, source: Source): boolean {
  return createdMs !== null && source.buckets.get(name) === createdMs;
}

function hasSameAddress(claimed: ClaimedBucket, source: Source): boolean {
  return claimed.source.split(" ")[0] === source.connection.url.origin;
}

function hasSameAccount(claimed: ClaimedBucket, source: Source): boolean {
  return [accountOf(source.id), source.connection.url.origin].includes(accountOf(claimed.source));
}

/** Returns the address and the account in an id, without the random part. */
function accountOf(id: string): string {
  return id.split(" ", 2).join(" ");
}
