/**
 * Decides whether a bucket of the source is the one that an earlier run has imported under its name.
 *
 * An address is not enough: at one provider, each account may have its own bucket of that name. A bucket is the same if
 * it has the same source (`Source.id`), or the same creation date. Neither need hold after an access key was rotated,
 * because some servers tell no date, and a gateway tells the time when the bucket's folder last changed. At the same
 * address, the bucket is then recognized by a version that both sides have.
 */

import type { ClaimedBucket } from "../objects/imports/imported-buckets.ts";
import { contentOf } from "./plan.ts";
import type { Run } from "./run.ts";
import { listAgain } from "./source/listing.ts";
import { addressOf, type Source } from "./source/server.ts";
import type { SourceBucket } from "./source/settings.ts";

const SAMPLES_MAX_COUNT = 20;

/** Whether the source or the creation date shows that an imported bucket is this source's. */
export function isOfSource({ name, source: id, createdMs }: ClaimedBucket, source: Source): boolean {
  return id === source.id || (createdMs !== null && source.buckets.get(name) === createdMs);
}

/** Whether a bucket was imported from this address with another access key, or by a release that recorded none. */
export function isOfOtherKey({ source: id }: ClaimedBucket, source: Source): boolean {
  return id !== source.id && addressOf(id) === source.connection.url.origin;
}

/** Returns the source in the bucket's claim, if only the bucket's versions show that it is the same. */
export async function formerSourceOf(run: Run, bucket: SourceBucket): Promise<string | undefined> {
  const { source, destination, cask } = run;
  const claimed = destination.claimedBuckets.find(({ name }) => name === bucket.name);
  if (!claimed || claimed.isDeleted || isOfSource(claimed, source) || !isOfOtherKey(claimed, source)) return undefined;

  const { versions } = await cask.ask({ action: "list", bucket: bucket.name, from: "" });
  // A claim without an account has nothing to contradict this one, and an empty bucket has nothing to lose.
  if (versions.length === 0 && claimed.source === addressOf(claimed.source)) return claimed.source;
  const stride = Math.ceil(versions.length / SAMPLES_MAX_COUNT);
  for (const stored of versions.filter((_, i) => i % stride === 0)) {
    const listed = await listAgain(source, bucket, stored.name);
    if (listed.versions.some((version) => contentOf(version) === contentOf(stored))) return claimed.source;
  }
  return undefined;
}
