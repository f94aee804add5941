import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { Buckets } from "../buckets/buckets.ts";
import { conditionOf } from "../buckets/expiry.ts";
import type { Config } from "../config/config.ts";
import { type StepResult, Worker } from "../core/async/worker.ts";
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
  const metastore = await MetadataStore.open({ path: join(config.CASK_STATE_DIR, "files.sqlite"), ...parts });
  await metastore.records.verifyAtStart(metastore.table.checkRecords(), metastore.pacer());
  return metastore;
}

interface ObjectPartsOptions extends Services {
  readonly metastore: MetadataStore;
  readonly cluster: Pick<Members["cluster"], "view" | "hasForgotten" | "onMeeting">;
  readonly heartbeat: Pick<Members["heartbeat"], "assertSameCluster">;
  readonly blobs: Pick<Blobs, "put" | "get" | "cache" | "slowPeers">;
  readonly localPeer: Pick<Replicas["localPeer"], "remove">;
  readonly backend: Pick<Replicas["backend"], "mayBeHere" | "nextMaybeHere">;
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

export function buildObjects(options: ObjectPartsOptions) {
  const { metastore, cluster, heartbeat, blobs, localPeer, backend, settings, identity, ...parts } = options;
  const worker = (name: string, intervalMs: number, task: { step(signal: AbortSignal): Promise<StepResult> }) =>
    new Worker({ name, intervalMs, step: (signal) => task.step(signal), ...parts });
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
    slowPeers: blobs.slowPeers,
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
    nextReplica: (from) => backend.nextMaybeHere(from),
    keepMs,
    purgeAfterMs: settings.purgeAfterMs,
  });
  const removing = worker("removal", REMOVE_EVERY_MS, removal);
  const lifecycle = new LifecycleWorker({ metastore, buckets, replicator, history: objects.history, isFirst });
  const comparison = new MetadataAntiEntropy({ metastore, replicator, view, ...parts });
  const comparing = worker("compare names", COMPARE_ALL_EVERY_MS, comparison);
  metastore.records.onCorruption = () => {
    comparison.restart();
    comparing.wake();
  };
  const fetching = worker("names", ROUND_EVERY_MS, rounds);
  // Pull at once: if a node fails while all metadata databases are still new, the others can't list objects.
  cluster.onMeeting = () => replicator.provides("completeCopy") || fetching.wake();
  exchange.onPeerReady = cluster.onMeeting;
  const workers = [
    fetching,
    removing,
    worker("lifecycle", REMOVE_EVERY_MS, lifecycle),
    worker("sidecars", SIDECARS_EVERY_MS, sidecars),
    comparing,
    worker("encryption", REMOVE_EVERY_MS, objects.keySelector),
  ];
  const uniqueObjects = new UniqueObjects({ ...shared, objects, bucket: COCKATIEL_BUCKET });
  const cacheObjects = new CacheObjects({ ...shared, objects });
  const multipart = new MultipartUploads({ metastore, objects, replicator, sidecars, ...parts });
  const generationToken = new GenerationToken({ metastore, identity, ...parts });
  const accessTimes = new AccessTimes({ metastore, buckets, ...parts });
  const forClients = { objects, accessTimes, cacheObjects, uniqueObjects, multipart };
  return { ...forClients, generationToken, replicator, exchange, decider, comparison, sidecars, removal, workers };
}
