/**
 * Decides whether a bucket of the source is the one that an earlier run has imported under its name.
 *
 * An address is not enough: at one provider, each account may have its own bucket of that name. A bucket is the same if
 * it has the same source (`Source.id`), or the same creation date. Neither need hold after an access key was rotated,
 * because some servers tell no date, and versitygw tells the time when the bucket's folder last changed. At the same
 * address, the bucket is then recognized by a version that both sides have.
 */

import { type ClaimedBucket, OTHER_BUCKET } from "../objects/imports/imported-buckets.ts";
import type { StoredVersion } from "../protocol/import.ts";
import { contentOf } from "./plan.ts";
import type { Run } from "./run.ts";
import { listAgain } from "./source/listing.ts";
import { addressOf, type Source } from "./source/server.ts";
import type { SourceBucket } from "./source/settings.ts";

const SAMPLES_PER_PAGE = 20;

/**
 * Whether the source or the creation date shows that an imported bucket is this source's. A script that sets up two servers
 * may create both buckets in the same second, so a date without milliseconds counts only at the same address.
 */
export function isOfSource(claimed: ClaimedBucket, source: Source): boolean {
  const isExactDate = claimed.createdMs !== null && claimed.createdMs % 1_000 !== 0;
  return (
    claimed.source === source.id || (hasSameDate(claimed, source) && (isExactDate || isOfOtherKey(claimed, source)))
  );
}

function hasSameDate({ name, createdMs }: ClaimedBucket, source: Source): boolean {
  return createdMs !== null && source.buckets.get(name) === createdMs;
}

/** Whether a bucket was imported from this address with another access key, or by a release that recorded none. */
export function isOfOtherKey({ source: id }: ClaimedBucket, source: Source): boolean {
  return id !== source.id && addressOf(id) === source.connection.url.origin;
}

/** Whether the other key may be an earlier one of this account: it is not recorded, or has seen one of its buckets. */
export function mayBeOfAccount(claimed: ClaimedBucket, { source, destination }: Run): boolean {
  const isSibling = (other: ClaimedBucket) => other.firstSource === claimed.firstSource && isOfSource(other, source);
  return lacksAccount(claimed) || destination.claimedBuckets.some(isSibling);
}

/**
 * Returns the source in the bucket's claim, if this source is to take its place. Rejects if cask has imported another
 * bucket under this name.
 */
export async function formerSourceOf(run: Run, bucket: SourceBucket): Promise<string | undefined> {
  const claimed = run.destination.claimedBuckets.find(({ name }) => name === bucket.name);
  if (!claimed || claimed.isDeleted || isOfSource(claimed, run.source)) return undefined;
  if (await isRecognized(run, bucket, claimed)) return claimed.source;
  throw new Error(OTHER_BUCKET);
}

async function isRecognized({ source, cask }: Run, bucket: SourceBucket, claimed: ClaimedBucket): Promise<boolean> {
  const isAtSameAddress = isOfOtherKey(claimed, source);
  if (!isAtSameAddress && !hasSameDate(claimed, source)) return false;
  // All accounts of a gateway see the same folder under one name, and no recorded account says that it is another gateway.
  if (isAtSameAddress && source.isGateway && lacksAccount(claimed)) return true;

  let isEmpty = true;
  for await (const { versions } of cask.pagesOf(bucket.name)) {
    if (await hasAnyOf(source, bucket, versions)) return true;
    isEmpty &&= versions.length === 0;
  }
  // An empty bucket has no version to compare, and nothing to lose. But two real creation dates prove two buckets.
  const hasRealDates = !source.isGateway && claimed.createdMs !== null && bucket.settings.createdMs !== null;
  return isEmpty && (!hasRealDates || hasSameDate(claimed, source));
}

function lacksAccount({ source }: ClaimedBucket): boolean {
  return source === addressOf(source);
}

async function hasAnyOf(source: Source, bucket: SourceBucket, page: readonly StoredVersion[]): Promise<boolean> {
  // It begins at the end, because where keys contain a date, the latest objects are the last to be deleted.
  const stride = Math.ceil(page.length / SAMPLES_PER_PAGE);
  for (const stored of page.toReversed().filter((_, i) => i % stride === 0)) {
    const listed = await listAgain(source, bucket, stored.name);
    if (listed.versions.some((version) => contentOf(version) === contentOf(stored))) return true;
  }
  return false;
}
