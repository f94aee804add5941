import type { Config } from "../../config/config.ts";
import { Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import { Get } from "../../dht/blobs/get.ts";
import { LateUploads } from "../../dht/blobs/late-uploads.ts";
import { Put } from "../../dht/blobs/put.ts";
import { REJECTED_UPLOADS_FILE, RejectedUploads } from "../../dht/blobs/rejected-uploads.ts";
import { SiblingReplicas } from "../../dht/blobs/sibling-replicas.ts";
import { Twins } from "../../dht/blobs/twins.ts";
import { UncheckedReplicas } from "../../dht/blobs/unchecked-replicas.ts";
import { UnknownMembers } from "../../dht/blobs/unknown-members.ts";
import { UploadJournal } from "../../dht/blobs/upload-journal.ts";
import { SlowPeers } from "../../dht/cluster/slow-peers.ts";
import { ReadRepair } from "../../dht/repair/read-repair.ts";
import { type BlobFates, mayBeEndangered } from "../../dht/replica/blob-fates.ts";
import { endsWithFooter } from "../../dht/replica/footer.ts";
import { VouchServer } from "../../dht/replica/vouch-server.ts";
import { BlobCache } from "../../dht/storage/blob-cache.ts";
import type { SiblingDrives } from "../../dht/storage/disk/sibling-drive.ts";
import type { FileSystem } from "../../dht/storage/fs/file-system.ts";
import { StateFile } from "../../dht/storage/fs/state-file.ts";
import type { Members } from "./members.ts";
import type { Replicas } from "./replicas.ts";

const TWINS_LOOK_EVERY_MS = 86_400_000;

export type Blobs = Awaited<ReturnType<typeof buildBlobs>>;

interface BlobsOptions extends Omit<Replicas, "identity">, Pick<Members, "cluster" | "heartbeat">, Services {
  readonly config: Config;
  readonly random: Random;
  readonly files: FileSystem | undefined;
  readonly siblingDrives: SiblingDrives | undefined;
}

export async function buildBlobs(options: BlobsOptions) {
  const { backend, localPeer, queue, gaps, writes, cluster, heartbeat, config, clock, random, log } = options;
  const { CASK_MAX_UPLOAD_SIZE: maxUploadBytes, CASK_TRIM_GRACE: trimGraceMs } = config;
  const { siblingDrives, fates } = options;
  const view = () => cluster.view();
  const cache = new BlobCache(config.CASK_CACHE_BYTES);
  const cacheOfUnmarked = withoutEndangered(cache, fates);
  const readRepair = new ReadRepair(queue, clock);
  const get = new Get({
    view,
    cache: cacheOfUnmarked,
    readOwn: (key, ms, fingerprint) => localPeer.tryReadSmall(key, ms, undefined, fingerprint),
    mayBeHere: (key) => backend.mayBeHere(key),
    siblings: siblingDrives && new SiblingReplicas(siblingDrives, log),
    unknownMembers: new UnknownMembers({ view, meet: ({ baseUrl }) => heartbeat.meet(baseUrl) }),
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
  const unchecked = new UncheckedReplicas({ view, vouchServer, log });
  const removeReplica = async (key: Key) => {
    cache.delete(key);
    if (backend.mayBeHere(key)) await localPeer.remove(key);
    cache.delete(key); // a download may have put it back meanwhile
  };
  const rejected = new RejectedUploads(new StateFile(config.CASK_STATE_DIR, REJECTED_UPLOADS_FILE, options.files), log);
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
    onUnchecked: (node, key, sizeBytes) => void unchecked.check(node, key, sizeBytes),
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
  return { cache, get, put, removeReplica, journal, vouchServer, slowPeers, lateUploads, twins, twinsWorker };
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
