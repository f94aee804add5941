import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { Buckets } from "../buckets/buckets.ts";
import { conditionOf } from "../buckets/expiry.ts";
import type { Config } from "../config/config.ts";
import { Worker } from "../core/async/worker.ts";
import { messageOf } from "../core/errors.ts";
import type { Random } from "../core/random.ts";
import type { Services } from "../core/services.ts";
import { COCKATIEL_BUCKET } from "../metadata/object-version.ts";
import { MetadataAntiEntropy } from "../metadata/replication/anti-entropy.ts";
import { GenerationToken, type GenerationTokenOptions } from "../metadata/replication/generation-token.ts";
import { Replicator, type ReplicatorOptions } from "../metadata/replication/replicator.ts";
import { ROUND_EVERY_MS } from "../metadata/replication/rounds.ts";
import { MetadataStore } from "../metadata/store/metadata-store.ts";
import { CacheObjects } from "../objects/cache-objects.ts";
import { AccessTimes } from "../objects/gc/access-times.ts";
import { GarbageCollector, type GarbageCollectorOptions } from "../objects/gc/garbage-collector.ts";
import { MultipartUploads } from "../objects/multipart/multipart-uploads.ts";
import { Objects } from "../objects/objects.ts";
import { UniqueObjects } from "../objects/unique-objects.ts";
import { LifecycleWorker } from "../objects/versions/lifecycle.ts";
import { Sidecars } from "../objects/versions/sidecars.ts";
import type { Blobs } from "./blobs.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { Members } from "./members.ts";
import type { Replicas } from "./replicas.ts";

const COMPARE_ALL_EVERY_MS = 86_400_000;

const REMOVE_EVERY_MS = 60_000;

const SIDECARS_EVERY_MS = 6 * 3_600_000;

export async function openMetadataStore({ config, ...parts }: Required<NodeDependencies>): Promise<MetadataStore> {
  if (config.CASK_BACKEND === "memory") return MetadataStore.open({ path: ":memory:", ...parts });
  await mkdir(config.CASK_STATE_DIR, { recursive: true });
  return MetadataStore.open({ path: join(config.CASK_STATE_DIR, "files.sqlite"), ...parts });
}

interface ObjectPartsOptions extends Services {
  readonly metastore: MetadataStore;
  readonly cluster: Pick<Members["cluster"], "view" | "hasForgotten" | "onMeeting">;
  readonly heartbeat: Pick<Members["heartbeat"], "assertSameCluster">;
  readonly blobs: Pick<Blobs, "put" | "get" | "cache">;
  readonly localPeer: Pick<Replicas["localPeer"], "remove">;
  readonly backend: Pick<Replicas["backend"], "mayBeHere">;
  readonly settings: Pick<Config, "CASK_FILES_KEEP" | "CASK_STALE_READS"> &
    Partial<Pick<Config, "CASK_NAMES_QUORUM" | "CASK_ENCRYPTION_KEYS" | "CASK_ENCRYPT_ALL">> &
    Pick<GarbageCollectorOptions, "purgeAfterMs"> &
    Pick<ReplicatorOptions, "spareSeriesCount">;
  readonly identity: GenerationTokenOptions["identity"] & Pick<Replicas["identity"], "markIncomplete">;
  readonly random: Random;
}

/** An older copy of the data folder also lacks blobs, so "absent" from this node must not count. */
function rebuildOldCopy({ identity, log }: ObjectPartsOptions): void {
  log.warn({}, "the data folder was put back from an older copy: this node is compared with all others");
  identity.markIncomplete().catch((error: unknown) => {
    log.error({ err: error }, `could not save that blobs are missing: ${messageOf(error)}`);
  });
}

function antiEntropyWorker(antiEntropy: MetadataAntiEntropy, { metastore, clock, random, log }: ObjectPartsOptions) {
  const step = () => antiEntropy.step();
  const worker = new Worker({ name: "compare names", intervalMs: COMPARE_ALL_EVERY_MS, step, clock, random, log });
  metastore.records.onCorruption = () => {
    antiEntropy.restart();
    worker.wake();
  };
  return worker;
}

export function buildObjects(options: ObjectPartsOptions) {
  const { metastore, cluster, heartbeat, blobs, localPeer, backend, settings, identity, ...parts } = options;
  const { clock } = parts;
  const view = () => cluster.view();
  const onRemoval = () => removing.wake();
  metastore.onOldCopy = () => rebuildOldCopy(options);
  const buckets = new Buckets(metastore);
  const replicator = new Replicator({
    metastore,
    view,
    onRemoval,
    isRemoved: (uuid) => cluster.hasForgotten(uuid),
    assertSameCluster: (uuid) => heartbeat.assertSameCluster(uuid),
    conditionOf: (change) => conditionOf(change, { metastore, buckets }),
    keepMs: settings.CASK_FILES_KEEP,
    staleReads: settings.CASK_STALE_READS,
    needsMajority: settings.CASK_NAMES_QUORUM === "majority",
    spareSeriesCount: settings.spareSeriesCount,
    ...parts,
  });
  const { exchange, decider, rounds } = replicator;
  const isFirst = () => removal.isFirst();
  const shared = { metastore, buckets, replicator, view, onRemoval, isFirst, ...parts };
  const sidecars: Sidecars = new Sidecars({ ...shared, objects: () => objects });
  const keepMs = settings.CASK_FILES_KEEP;
  const given = { keepMs, encryptionKeys: settings.CASK_ENCRYPTION_KEYS, encryptsAll: settings.CASK_ENCRYPT_ALL };
  const objects = new Objects({ ...shared, ...blobs, sidecars, ...given });
  const removal: GarbageCollector = new GarbageCollector({
    ...shared,
    removeReplica: async (key) => {
      blobs.cache.delete(key);
      if (backend.mayBeHere(key)) await localPeer.remove(key);
    },
    keepMs,
    purgeAfterMs: settings.purgeAfterMs,
  });
  const removing = new Worker({
    name: "removal",
    intervalMs: REMOVE_EVERY_MS,
    step: (signal) => removal.step(signal),
    ...parts,
  });
  const lifecycle = new LifecycleWorker({ metastore, buckets, replicator, history: objects.history, isFirst });
  const comparison = new MetadataAntiEntropy({ metastore, replicator, view, ...parts });
  const fetching = new Worker({ name: "names", intervalMs: ROUND_EVERY_MS, step: () => rounds.step(), ...parts });
  // Without delay: if a node fails while all lists are still new, the others can't list files.
  cluster.onMeeting = () => replicator.isComplete || fetching.wake();
  exchange.onPeerReady = cluster.onMeeting;
  const workers = [
    fetching,
    removing,
    new Worker({ name: "lifecycle", intervalMs: REMOVE_EVERY_MS, step: () => lifecycle.step(), ...parts }),
    new Worker({ name: "sidecars", intervalMs: SIDECARS_EVERY_MS, step: (signal) => sidecars.step(signal), ...parts }),
    antiEntropyWorker(comparison, options),
    new Worker({ name: "encryption", intervalMs: REMOVE_EVERY_MS, step: () => objects.keySelector.step(), ...parts }),
  ];
  const uniqueObjects = new UniqueObjects({ objects, replicator, metastore, bucket: COCKATIEL_BUCKET, clock });
  const cacheObjects = new CacheObjects({ objects, replicator, metastore, view, clock });
  const multipart = new MultipartUploads({ metastore, objects, replicator, sidecars, ...parts });
  const generationToken = new GenerationToken({ metastore, identity, ...parts });
  const accessTimes = new AccessTimes({ metastore, buckets, ...parts });
  const forClients = { objects, accessTimes, cacheObjects, uniqueObjects, multipart };
  return { ...forClients, generationToken, replicator, exchange, decider, comparison, sidecars, removal, workers };
}
