import { CACHE_BUCKET } from "../../api/access/access.ts";
import { Worker } from "../../core/async/worker.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { isDeleteMarker } from "../../model/metadata/object-version.ts";
import type { Objects } from "../../model/objects/objects.ts";
import { LossRecords } from "../../model/objects/standalone/loss-records.ts";
import { LostBlobs } from "../../model/objects/standalone/lost-blobs.ts";
import { LostFiles } from "../../model/objects/verify/lost-files.ts";
import type { NodeParts } from "./parts.ts";

const LOOK_EVERY_MS = 1_000;

export function buildLossSearches(parts: NodeParts) {
  const { config, metastore, members, foreground, clock, random, log } = parts;
  const { objects, replicator } = parts.objectLayer;
  const { localPeer, backend, fates } = parts.replicas;
  const shared = {
    view: () => members.cluster.view(),
    ownLosses: () => localPeer.quarantinedCount + backend.vanishedCount,
    clock,
    log,
  };
  const lostFiles = new LostFiles({
    // Build caches are skipped: their entries need only one replica, and the next build replaces a lost one.
    pages: () => pagesOf(objects, [CACHE_BUCKET, ...config.CASK_CACHE_SPACES]),
    isCurrent: ({ bucket, name, id }) => {
      if (metastore.room.isStuck)
        throw new CaskError("DONT_KNOW", "this node has no room to learn of deletions: use another one");
      return objects.findUnguarded(bucket, name)?.id === id || objects.history.isOldUnguarded(id);
    },
    foreground,
    ...shared,
  });
  const records = new LossRecords({ metastore, replicator, fates });
  const lostBlobs = new LostBlobs({
    records,
    fates,
    tombstones: parts.cleanUp.tombstones,
    metastore,
    replicator,
    backend,
    ...shared,
  });
  parts.wiring.connect("lostBlobs", lostBlobs);
  const worker = (name: string, search: LostFiles | LostBlobs) =>
    new Worker({ name, intervalMs: LOOK_EVERY_MS, step: (signal) => search.step(signal), clock, random, log });
  return { lostFiles, lostBlobs, workers: [worker("lost files", lostFiles), worker("lost blobs", lostBlobs)] };
}

async function* pagesOf(objects: Objects, leftOut: readonly string[]) {
  // Lists are uncertain exactly when so many nodes are down that objects may be unavailable.
  const buckets = await objects.bucketRequests.list().catch((error: unknown) => {
    if (!hasCode(error, "DONT_KNOW") || !objects.metadataStatus.provides("completeCopy")) throw error;
    return objects.buckets.listInSteps();
  });
  for (const bucket of buckets.filter((each) => !leftOut.includes(each))) {
    if (objects.buckets.hasVersioning(bucket)) {
      for await (const page of objects.history.listUnguarded(bucket, true))
        yield page.filter((version) => !isDeleteMarker(version));
    } else yield* objects.listUnguarded(bucket);
  }
}
