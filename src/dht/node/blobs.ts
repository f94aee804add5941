import { Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { Get } from "../blobs/get.ts";
import { LateUploads } from "../blobs/late-uploads.ts";
import { OwnSample } from "../blobs/own-sample.ts";
import { countOwnShare } from "../blobs/own-share.ts";
import { Put } from "../blobs/put.ts";
import { REJECTED_UPLOADS_FILE, RejectedUploads } from "../blobs/rejected-uploads.ts";
import { SiblingReplicas } from "../blobs/sibling-replicas.ts";
import { Twins } from "../blobs/twins.ts";
import { UnknownMembers } from "../blobs/unknown-members.ts";
import { UploadJournal } from "../blobs/upload-journal.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";
import { Witnesses } from "../cluster/homes/witnesses.ts";
import { SlowPeers } from "../cluster/slow-peers.ts";
import type { Peer, Standpoint } from "../peer/peer.ts";
import { ReadRepair } from "../repair/read-repair.ts";
import { type BlobFates, mayBeEndangered } from "../replica/blob-fates.ts";
import { endsWithFooter } from "../replica/footer.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import { verify } from "../replica/verify.ts";
import { VouchServer } from "../replica/vouch-server.ts";
import { BlobCache } from "../storage/blob-cache.ts";
import { StateFile } from "../storage/fs/state-file.ts";
import type { Building } from "./dependencies.ts";
import type { Members } from "./members.ts";
import type { Replicas } from "./replicas.ts";

const TWINS_LOOK_EVERY_MS = 86_400_000;

export type Blobs = Awaited<ReturnType<typeof buildBlobs>>;

/** Uploads and downloads. */
export async function buildBlobs(
  { config, machine, wiring, clock, random, log }: Building,
  { backend, localPeer, queue, gaps, writes, fates }: Replicas,
  { cluster, heartbeat, epochs }: Members,
) {
  const { CASK_MAX_UPLOAD_SIZE: maxUploadBytes, CASK_TRIM_GRACE: trimGraceMs } = config;
  const { siblingDrives, fileSystem } = machine;
  const view = () => cluster.view();
  const meet = ({ baseUrl }: ViewNode) => heartbeat.meet(baseUrl);
  const cache = new BlobCache(config.CASK_CACHE_BYTES);
  const cacheOfUnmarked = withoutEndangered(cache, fates);
  const readRepair = new ReadRepair(queue, clock);
  const get = new Get({
    view,
    cache: cacheOfUnmarked,
    readOwn: (key, ms, fingerprint) => localPeer.tryReadSmall(key, ms, undefined, fingerprint),
    mayBeHere: (key) => backend.mayBeHere(key),
    siblings: siblingDrives && new SiblingReplicas(siblingDrives, log),
    epochs,
    unknownMembers: new UnknownMembers({ view, meet }),
    onFetched: (key, isMissing) => readRepair.fetched(key, isMissing),
    clock,
    log,
  });
  // Counting one replica less gives a new upload priority over other blobs with the same number of replicas.
  const onUnderReplicated = (key: Key, replicas: number) => void queue.add(key, replicas - 1);
  const needsTwoZones = config.CASK_NAMES_QUORUM === "majority";
  const slowPeers = new SlowPeers(clock);
  const lateUploads = new LateUploads(memorySizes().stagedBytes / 2);
  const replication = { slowPeers, lateUploads, siblingDrives, inTransit: localPeer.inTransit, onUnderReplicated };
  const journal = new UploadJournal({ view, random });
  const vouchServer = new VouchServer({ view, replicas: localPeer, fates, writes, trimGraceMs, clock });
  const removeReplica = async (key: Key) => {
    cache.delete(key);
    if (backend.mayBeHere(key)) await localPeer.remove(key);
    cache.delete(key); // a download may have put it back meanwhile
  };
  const rejected = new RejectedUploads(new StateFile(config.CASK_STATE_DIR, REJECTED_UPLOADS_FILE, fileSystem), log);
  await rejected.load();
  const twins: Twins = new Twins({
    view,
    rejected,
    removeOwn: removeReplica,
    onNoted: () => twinsWorker.wake(),
    onWithdrawn: (key, replicas) => {
      gaps.noteUnknown();
      queue.add(key, replicas);
    },
    clock,
    log,
  });
  const step = (signal: AbortSignal) => twins.step(signal);
  const twinsWorker = new Worker({ name: "twins", intervalMs: TWINS_LOOK_EVERY_MS, step, clock, random, log });
  const put = new Put({
    ...replication,
    epochs,
    witnesses: new Witnesses({ epochs, view, meet, clock }),
    // The cache may have got the upload before the last receiver answered.
    verifyOwn: (key) => verifyOwn(localPeer, key, log).finally(() => cache.delete(key)),
    onFailed: (failed) => twins.noteFailure(failed),
    onStored: (replicated) => gaps.noteUpload(replicated, view()),
    view,
    journal,
    fates,
    needsTwoZones,
    backend,
    writes,
    cache: cacheOfUnmarked,
    maxUploadBytes,
    clock,
  });
  const ownSample = new OwnSample({ backend, localPeer, isDeleted: (key) => fates.deletionOf(key) !== null, clock });
  return {
    cache,
    get,
    put,
    lookUp: lookUpForPeers(localPeer, { cluster, epochs }),
    removeReplica,
    ownSample,
    ownShare: (signal: AbortSignal) => countOwnShare({ ...wiring.ownShare, view, ownSample, clock }, signal),
    journal,
    vouchServer,
    slowPeers,
    lateUploads,
    twins,
    twinsWorker,
  };
}

/** Returns `has` for other nodes, which says with each "absent" what this node knows of the cluster. */
function lookUpForPeers(localPeer: LocalPeer, { cluster, epochs }: Pick<Members, "cluster" | "epochs">): Peer["has"] {
  return async (keys, signal, options) => {
    const statuses = await localPeer.has(keys, signal, options);
    const standpoint: Standpoint = { members: cluster.view().membersDigest, epoch: epochs.epoch };
    return statuses.map((status) => (status.state === "absent" ? { ...status, ...standpoint } : status));
  };
}

async function verifyOwn(localPeer: LocalPeer, key: Key, log: Logger): Promise<boolean> {
  try {
    const body = await localPeer.getForScrub(key);
    return body !== null && (await verify(body, key));
  } catch (error) {
    log.warn({ key, err: error }, "the replica of an upload could not be checked, and is left to the scrub");
    return false;
  }
}

/** A download from the cache looks for no mark or tombstone, so a blob that may have one must stay out of it. */
function withoutEndangered(cache: BlobCache, fates: BlobFates): Pick<BlobCache, "get" | "takes" | "put"> {
  return {
    get: (key) => cache.get(key),
    takes: (sizeBytes) => cache.takes(sizeBytes),
    put(key, bytes) {
      if (endsWithFooter(bytes) || !mayBeEndangered(fates, key)) cache.put(key, bytes);
    },
  };
}
