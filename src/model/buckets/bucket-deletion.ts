/**
 * Deletes a bucket only if it is empty, although other nodes may be storing objects in it.
 *
 * Looking for objects and then dropping the settings is not enough. An upload that is published in between is
 * acknowledged, and the bucket lives on with that object, but without its policy or its lock configuration. An upload
 * must not pay a round trip to prevent that, so the deletion does all the work:
 *
 * 1. It stores a *fence*. A node that has the fence publishes no upload in the bucket (`store/bucket-fence.ts`).
 * 2. It pushes the fence to every node, and then pulls from that node. Whatever the node has published before the fence
 *    arrives with that pull, and it publishes nothing afterwards.
 * 3. If the bucket is still empty, it drops the settings and records the deletion. That record goes on refusing the
 *    uploads that began without knowing it.
 * 4. Either way, it removes the fence.
 *
 * A node that does not respond can't hold up the deletion, because that must work while a node is down. An upload on
 * that node can slip through, and so can all uploads if this node crashes before its deletion has left it. The bucket
 * then keeps its restrictions (`store/bucket-deletions.ts`).
 */

import { CaskError } from "../../core/errors.ts";
import type { ObjectVersion } from "../metadata/object-version.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import { FENCE_MS, FENCES } from "../metadata/store/bucket-fence.ts";
import type { ListOptions } from "../metadata/store/lists.ts";
import { inSteps } from "../metadata/store/steps.ts";
import { Expiry, type ExpiryDependencies, endExpired } from "./expiry.ts";

export interface DeletionServices extends ExpiryDependencies {
  readonly replicator: Replicator;
}

export interface BucketDeletion {
  readonly bucket: string;
  /** See `DeletedBucket`. */
  readonly readers: readonly string[];
  /** Ends the bucket's multipart uploads. It is called once no more of them can begin. */
  readonly abortUploads: (() => Promise<void>) | undefined;
}

/**
 * Rejects with PRECONDITION_FAILED unless the bucket is empty, and with NOT_FOUND if another request has deleted it.
 */
export async function deleteBucket(services: DeletionServices, deletion: BucketDeletion): Promise<void> {
  const { metastore, replicator, buckets, clock } = services;
  const { bucket, readers, abortUploads } = deletion;
  const begunMs = clock.nowMs();
  const fenceKey = `${bucket}/${metastore.newId()}`;
  let lastDeletionId: string | undefined;

  const putUpFence = async () => {
    lastDeletionId = buckets.deleted.lastId(bucket);
    await assertEmpty(services, bucket);
    await removeLapsedFences(services, bucket);
    await metastore.records.put(FENCES, fenceKey, {});
  };
  const assertStillDue = () => {
    if (buckets.deleted.lastId(bucket) !== lastDeletionId) {
      throw new CaskError("NOT_FOUND", `the bucket ${bucket} does not exist: another request has deleted it`);
    }
    if (clock.nowMs() > begunMs + FENCE_MS / 2) throw mayBeInUse(bucket); // other nodes may drop the fence too soon
  };
  const dropSettings = async () => {
    // A conditional write that was proposed before the fence is published without another look at it.
    if (metastore.table.proposesRowsIn(bucket)) throw mayBeInUse(bucket);
    await assertEmpty(services, bucket);
    await abortUploads?.();
    await endExpired(services, bucket, null);
    await buckets.remove(bucket, readers, assertStillDue);
    await metastore.records.deleteObserved(FENCES, fenceKey);
  };

  try {
    await replicator.write({ needs: "current", store: putUpFence });
    await replicator.exchangeWithRunning();
    await replicator.write({ needs: "current", store: dropSettings });
  } catch (error) {
    await takeDownFence(services, fenceKey).catch(() => undefined); // it lapses anyway
    throw error;
  }
}

async function assertEmpty({ metastore, buckets }: DeletionServices, bucket: string): Promise<void> {
  const expiry = new Expiry(buckets, metastore.clock);
  const isExpired = (object: ObjectVersion) => !buckets.hasVersioning(bucket) && expiry.isOver(object);
  const step = (rest: ListOptions) => metastore.table.listVersions(bucket, { ...rest, isExpired });
  const { files } = await inSteps(metastore, step, { limit: 1 });
  if (files.length === 0) return;
  throw new CaskError("PRECONDITION_FAILED", `${bucket} has objects, versions or delete markers: delete them first`);
}

function mayBeInUse(bucket: string): CaskError {
  return new CaskError("DONT_KNOW", `${bucket} was not deleted, because it may be getting an object: try again`);
}

/** Tells the other nodes at once, because they refuse uploads until then. */
async function takeDownFence({ metastore, replicator }: DeletionServices, fenceKey: string): Promise<void> {
  if (metastore.records.get(FENCES, fenceKey).state === "absent") return;
  await replicator.write({
    needs: "nothing",
    quorum: 1,
    store: () => metastore.records.deleteObserved(FENCES, fenceKey),
  });
}

async function removeLapsedFences({ metastore }: DeletionServices, bucket: string): Promise<void> {
  const standing = metastore.table.standingFences(bucket, metastore.clock.wallMs());
  for (const [requestId] of metastore.records.list(FENCES, `${bucket}/`)) {
    const key = `${bucket}/${requestId}`;
    if (!standing.includes(key)) await metastore.records.deleteObserved(FENCES, key);
  }
}
