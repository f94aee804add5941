/**
 * Ends a run: compares what applications see in the source and in cask.
 *
 * A server may leave entries out of one kind of listing and not say so, and the copy may have faults of its own. So
 * this uses nothing that the copy has listed. It reads both sides anew, and the source through another operation than
 * the copy does.
 */

import type { Attributes } from "../../api/schemas/import.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { dueForCurrent } from "../../model/buckets/lifecycle-rules.ts";
import type { ClaimedBucket } from "../../model/objects/imports/imported-buckets.ts";
import { ignoreRefusal } from "./destination.ts";
import { type Difference, ListingPair } from "./listing-pair.ts";
import type { Run } from "./run.ts";
import {
  ABSENT_KEY,
  answerToAnonymous,
  answerToDownload,
  dependsOnConnection,
  downloadOf,
} from "./source/anonymous.ts";
import { hasStatus, isAbsent } from "./source/connection.ts";
import { listCurrentObjects, unquoted } from "./source/listing.ts";
import { listBuckets } from "./source/server.ts";
import type { SourceBucket } from "./source/settings.ts";
import { readTags } from "./source/version.ts";

/** Of each bucket, so many differences are printed. The rest are counted. */
const SHOWN_MAX_COUNT = 20;
/** So many objects of each bucket are requested without an access key. */
const PROBES_MAX_COUNT = 32;
const HEAD_REQUESTS_COUNT = 8;

const NOT_PUBLIC =
  "but not in cask. Give the bucket a policy that says so: in the source before the last run, or in cask after it";

const ONLY_PUBLIC_IN_CASK =
  "it is public in cask, but the source does not serve it to anonymous clients. Don't copy it. To close its folder, narrow the bucket policy: in the source before another run, or in cask after the last one";

const EXPIRED_IN_SOURCE =
  "it has expired in the source, but cask still has it. Don't copy it: another run with --delete removes it";

export interface CopiedBucket extends SourceBucket {
  readonly isSwitched: boolean;
}

/**
 * Names the buckets that cask lacks. `isOfAll`: the operator has named none, so this includes those that are new in the
 * source.
 */
export async function compareBucketNames(
  run: Run,
  isOfAll: boolean,
  copied: readonly CopiedBucket[],
  claims: readonly ClaimedBucket[],
): Promise<void> {
  const inCask = new Set(claims.filter(({ isDeleted }) => !isDeleted).map(({ name }) => name));
  try {
    const listed = isOfAll ? (await listBuckets(run.source.connection)).keys() : [];
    for (const name of new Set([...copied.map((bucket) => bucket.name), ...listed])) {
      if (!inCask.has(name)) addDifference(run, `the bucket ${name}: cask does not have it from the source`);
    }
  } catch (error) {
    addDifference(run, `the names of the buckets can't be compared: ${messageOf(error)}`);
  }
}

/** Compares the current objects of a bucket, and what anonymous clients get of them. */
export async function compareBucket(run: Run, bucket: CopiedBucket): Promise<void> {
  const pair = new ListingPair();
  try {
    const [hasPolicy] = await bothOf(readCask(run, bucket, pair), readSource(run, bucket, pair));
    await settleAmbiguous(run, bucket, pair);
    await compareObjects(run, bucket, pair);
    await compareDownloads(run, bucket, pair);
    if (!hasPolicy && bucket.settings.policy === null) await compareUnpublished(run, bucket);
  } catch (error) {
    if (error instanceof CaskError) throw error;
    addDifference(run, `the bucket ${bucket.name} can't be compared: ${messageOf(error)}`);
  } finally {
    pair.close();
  }
}

/** Unlike `Promise.all`, this rejects only once both have ended, so that neither writes to a closed database. */
async function bothOf<A, B>(a: Promise<A>, b: Promise<B>): Promise<[A, B]> {
  await Promise.allSettled([a, b]);
  return [await a, await b];
}

async function readSource({ source }: Run, bucket: CopiedBucket, pair: ListingPair): Promise<void> {
  for await (const page of listCurrentObjects(source, bucket)) {
    for (const object of page) pair.addOfSource(object);
  }
}

/** Resolves with whether the bucket has a policy in cask. */
async function readCask({ cask }: Run, bucket: CopiedBucket, pair: ListingPair): Promise<boolean> {
  for (let from = ""; ;) {
    const { objects, next, hasPolicy } = await cask.ask({ action: "listCurrent", bucket: bucket.name, from });
    for (const object of objects) pair.addOfCask(object);
    if (next === null) return hasPolicy;
    from = next;
  }
}

/**
 * While versioning is suspended, SeaweedFS lists an overwritten object from before versioning beside its successor.
 * What it serves to an application decides. If it serves none, the entries stay, and are a difference.
 */
function settleAmbiguous({ source }: Run, bucket: CopiedBucket, pair: ListingPair): Promise<void> {
  return forEachOf(pair.ambiguousInSource(), HEAD_REQUESTS_COUNT, async (name) => {
    const request = {
      method: "HEAD",
      path: `${bucket.name}/${name}`,
      headers: { "accept-encoding": "identity" },
    } as const;
    try {
      const { headers } = await source.connection.read(request);
      const sizeBytes = Number(headers["content-length"]);
      const modifiedMs = Date.parse(headers["last-modified"] ?? "") || 0;
      if (!Number.isNaN(sizeBytes)) pair.settle({ name, sizeBytes, etag: unquoted(headers.etag), modifiedMs });
    } catch (error) {
      if (!hasStatus(error, 400, 403, 404)) throw error;
    }
  });
}

async function compareObjects(run: Run, bucket: CopiedBucket, pair: ListingPair): Promise<void> {
  let count = 0;
  const add = (name: string, what: string) => {
    if (count++ < SHOWN_MAX_COUNT) run.print(`Differs: ${bucket.name}/${name}: ${what}`);
    run.totals.differences++;
  };
  for (const object of pair.unmatchedInSource()) {
    if (object.isInCask) {
      add(object.name, "it has another size or ETag in cask");
      continue;
    }
    // Once there are many differences, it is not worth a request for each to count them exactly.
    const isDeleted = count < SHOWN_MAX_COUNT && (await isBelowDeleteMarker(run, bucket, object));
    const difference = isDeleted ? undefined : await describeOnlyInSource(run, bucket, object);
    if (difference !== undefined) add(object.name, difference);
  }
  // Clients add their own objects to a switched bucket. The copy has named the imported ones that the source has
  // deleted.
  for (const name of bucket.isSwitched ? [] : pair.onlyInCask()) {
    const hasExpired = count < SHOWN_MAX_COUNT && (await isOverdueInCask(run, bucket, name));
    add(name, hasExpired ? EXPIRED_IN_SOURCE : "only cask lists it");
  }
  if (count > SHOWN_MAX_COUNT)
    run.print(`Differs: the bucket ${bucket.name}: ${formatCount(count - SHOWN_MAX_COUNT, "more object")}`);
}

/** Resolves with undefined for an object that has expired, which cask may delete sooner than the source does. */
async function describeOnlyInSource(run: Run, bucket: CopiedBucket, object: Difference): Promise<string | undefined> {
  const needsTags = bucket.settings.lifecycle?.rules.some((rule) => rule.tags?.length);
  try {
    const tags = needsTags ? await readTags(run.source, bucket, object.name) : undefined;
    return isOverdue(run, bucket, object, tags) ? undefined : "only the source lists it";
  } catch (error) {
    if (!isAbsent(error)) throw error;
    return "the source has listed it, but no longer finds it. It may just have expired there";
  }
}

async function isOverdueInCask(run: Run, bucket: CopiedBucket, name: string): Promise<boolean> {
  if (!bucket.settings.lifecycle) return false;
  const lookUp = run.cask.ask({ action: "lookUp", bucket: bucket.name, names: [name] });
  const versions = (await lookUp.catch(ignoreRefusal))?.objects[0] ?? [];
  const [current] = versions.filter(({ endedBy }) => endedBy === undefined).sort((a, b) => b.modifiedMs - a.modifiedMs);
  return current !== undefined && isOverdue(run, bucket, current, current.attributes.tags);
}

function isOverdue(
  { clock }: Run,
  bucket: CopiedBucket,
  object: Omit<Difference, "isInCask">,
  tags: Attributes["tags"],
): boolean {
  const due = dueForCurrent(
    bucket.settings.lifecycle?.rules ?? [],
    { ...object, details: { tags } },
    object.modifiedMs,
  );
  return due !== null && due.atMs <= clock.wallMs();
}

/**
 * SeaweedFS goes on listing an object from before versioning after its deletion, but no application can download it.
 */
async function isBelowDeleteMarker({ source }: Run, bucket: CopiedBucket, { name }: Difference): Promise<boolean> {
  if (!bucket.settings.versioning) return false;
  try {
    (await source.connection.open({ path: `${bucket.name}/${name}` })).destroy();
    return false;
  } catch (error) {
    return isAbsent(error);
  }
}

async function compareDownloads(run: Run, bucket: CopiedBucket, pair: ListingPair): Promise<void> {
  for (const { name, etag, isPublic } of pair.sample(PROBES_MAX_COUNT)) {
    const path = `${bucket.name}/${name}`;
    const answer = await answerToDownload(run.source, downloadOf(bucket, name), etag);
    if (answer === "served" && !isPublic)
      addDifference(run, `${path}: anonymous clients can download it from the source, ${NOT_PUBLIC}`);
    // A policy may refuse this command for its address, and clients may publish what they want in a switched bucket.
    if (answer === "refused" && isPublic && !dependsOnConnection(bucket) && !bucket.isSwitched)
      addDifference(run, `${path}: ${ONLY_PUBLIC_IN_CASK}`);
  }
}

/**
 * A server may publish a bucket by a setting that S3 does not show, as SeaweedFS does with its identity `anonymous`.
 */
async function compareUnpublished(run: Run, { name }: CopiedBucket): Promise<void> {
  const listing = await answerToAnonymous(run.source, { path: name, query: { "max-keys": "1" } });
  // This also finds a public bucket that is still empty.
  const download = await answerToAnonymous(run.source, { method: "HEAD", path: `${name}/${ABSENT_KEY}` });
  if (listing === "served" || download !== "refused")
    addDifference(run, `the bucket ${name}: anonymous clients can read it in the source, ${NOT_PUBLIC}`);
}

function addDifference({ totals, print }: Run, line: string): void {
  totals.differences++;
  print(`Differs: ${line}`);
}
