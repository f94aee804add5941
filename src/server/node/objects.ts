import { join } from "node:path";
import type { Config } from "../../config/config.ts";
import { type StepResult, Worker } from "../../core/async/worker.ts";
import { messageOf } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import type { Blobs } from "../../dht/node/blobs.ts";
import type { Members } from "../../dht/node/members.ts";
import type { Replicas } from "../../dht/node/replicas.ts";
import { Buckets } from "../../model/buckets/buckets.ts";
import { conditionOf } from "../../model/buckets/expiry.ts";
import { COCKATIEL_BUCKET } from "../../model/metadata/object-version.ts";
import { MetadataAntiEntropy } from "../../model/metadata/replication/anti-entropy.ts";
import { GenerationToken, type GenerationTokenOptions } from "../../model/metadata/replication/generation-token.ts";
import { Replicator, type ReplicatorOptions } from "../../model/metadata/replication/replicator.ts";
import { ROUND_EVERY_MS } from "../../model/metadata/replication/rounds.ts";
import { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import { CacheObjects } from "../../model/objects/cache-objects.ts";
import { AccessTimes } from "../../model/objects/gc/access-times.ts";
import { GarbageCollector, type GarbageCollectorOptions } from "../../model/objects/gc/garbage-collector.ts";
import { MultipartUploads } from "../../model/objects/multipart/multipart-uploads.ts";
import { Objects } from "../../model/objects/objects.ts";
import type { Uses } from "../../model/objects/services.ts";
import { UniqueObjects } from "../../model/objects/unique-objects.ts";
import { LifecycleWorker } from "../../model/objects/versions/lifecycle.ts";
import { Sidecars } from "../../model/objects/versions/sidecars.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { Wiring } from "./wiring.ts";

const COMPARE_ALL_EVERY_MS = 86_400_000;

const REMOVE_EVERY_MS = 60_000;

const SIDECARS_EVERY_MS = 6 * 3_600_000;

export async function openMetadataStore(dependencies: Required<NodeDependencies>): Promise<MetadataStore> {
  const { config, wiring, clock, random, log } = dependencies;
  const options = { hooks: wiring.metastore, clock, random, log };
  if (config.CASK_BACKEND === "memory") return MetadataStore.open({ path: ":memory:", ...options });
  const metastore = await MetadataStore.open({ path: join(config.CASK_STATE_DIR, "files.sqlite"), ...options });
  await metastore.records.verifyAtStart(metastore.table.checkRecords(), metastore.pacer());
  return metastore;
}

interface ObjectPartsOptions extends Services {
  readonly metastore: MetadataStore;
  readonly cluster: Pick<Members["cluster"], "view" | "hasForgotten">;
  readonly heartbeat: Pick<Members["heartbeat"], "assertSameCluster">;
  readonly blobs: Pick<Blobs, "put" | "get" | "removeReplica" | "slowPeers">;
  readonly backend: Pick<Replicas["backend"], "nextMaybeHere">;
  readonly settings: Pick<Config, "CASK_FILES_KEEP" | "CASK_STALE_READS"> &
    Partial<Pick<Config, "CASK_NAMES_QUORUM" | "CASK_ENCRYPTION_KEYS" | "CASK_ENCRYPT_ALL">> &
    Pick<GarbageCollectorOptions, "purgeAfterMs"> &
    Pick<ReplicatorOptions, "spareSeriesCount">;
  readonly identity: GenerationTokenOptions["identity"] & Pick<Replicas["identity"], "markIncomplete">;
  readonly wiring: Pick<Wiring, "exchange" | "collector">;
  readonly random: Random;
}

/** What most parts of the object layer take as options. */
type LayerServices = Uses<"metastore" | "buckets" | "replicator" | "view" | "onRemoval" | "clock" | "random" | "log">;

/** An older copy of the data folder also lacks blobs, so "absent" from this node must not count. */
function rebuildOldCopy({ identity, log }: ObjectPartsOptions): void {
  log.warn({}, "the data folder was restored from an older copy: comparing this node with all others");
  identity.markIncomplete().catch((error: unknown) => {
    log.error({ err: error }, `could not save that blobs are missing: ${messageOf(error)}`);
  });
}

/** Builds the object layer: metadata replication, garbage collection, and the operations that the APIs call. */
export function buildObjects(options: ObjectPartsOptions) {
  const { metastore, cluster, identity, clock, random, log } = options;
  const newWorker = (name: string, intervalMs: number, task: { step(signal: AbortSignal): Promise<StepResult> }) =>
    new Worker({ name, intervalMs, step: (signal) => task.step(signal), clock, random, log });

  // The collector needs the replicator, which in turn wakes the collector when a peer has deleted something.
  const onRemoval = (): void => collectorWorker.wake();
  const buckets = new Buckets(metastore);
  const replicator = buildReplicator(options, buckets, onRemoval);
  const services = { metastore, buckets, replicator, view: () => cluster.view(), onRemoval, clock, random, log };
  const collector = buildCollector(options, services);
  const collectorWorker = newWorker("removal", REMOVE_EVERY_MS, collector);

  const isFirst = () => collector.isFirst();
  const operations = buildOperations(options, services, isFirst);
  const { objects, sidecars } = operations;
  const lifecycle = new LifecycleWorker({ metastore, buckets, replicator, history: objects.history, isFirst });
  const comparison = new MetadataAntiEntropy(services);
  const comparisonWorker = newWorker("compare names", COMPARE_ALL_EVERY_MS, comparison);
  const pullWorker = newWorker("names", ROUND_EVERY_MS, replicator.rounds);

  return {
    ...operations,
    replicator,
    exchange: replicator.exchange,
    decider: replicator.decider,
    collector,
    comparison,
    generationToken: new GenerationToken({ metastore, identity, clock, random, log }),
    workers: [
      pullWorker,
      collectorWorker,
      newWorker("lifecycle", REMOVE_EVERY_MS, lifecycle),
      newWorker("sidecars", SIDECARS_EVERY_MS, sidecars),
      comparisonWorker,
      newWorker("encryption", REMOVE_EVERY_MS, objects.keySelector),
    ],
    /**
     * The pull is urgent: if a node fails while all metadata databases are still new, the others can't list objects.
     */
    pullIfIncomplete(): void {
      if (!replicator.provides("completeCopy")) pullWorker.wake();
    },
    restartComparison(): void {
      comparison.restart();
      comparisonWorker.wake();
    },
    rebuildOldCopy: () => rebuildOldCopy(options),
  };
}

function buildReplicator(options: ObjectPartsOptions, buckets: Buckets, onRemoval: () => void): Replicator {
  const { metastore, cluster, heartbeat, blobs, settings, wiring, clock, random } = options;
  return new Replicator({
    ...wiring.exchange,
    metastore,
    view: () => cluster.view(),
    onRemoval,
    isRemoved: (uuid) => cluster.hasForgotten(uuid),
    assertSameCluster: (uuid) => heartbeat.assertSameCluster(uuid),
    conditionOf: (change) => conditionOf(change, { metastore, buckets }),
    keepMs: settings.CASK_FILES_KEEP,
    staleReads: settings.CASK_STALE_READS,
    needsMajority: settings.CASK_NAMES_QUORUM === "majority",
    spareSeriesCount: settings.spareSeriesCount,
    slowPeers: blobs.slowPeers,
    clock,
    random,
  });
}

function buildCollector(options: ObjectPartsOptions, services: LayerServices): GarbageCollector {
  const { blobs, backend, settings, wiring } = options;
  return new GarbageCollector({
    ...services,
    ...wiring.collector,
    removeReplica: blobs.removeReplica,
    nextReplica: (from) => backend.nextMaybeHere(from),
    keepMs: settings.CASK_FILES_KEEP,
    purgeAfterMs: settings.purgeAfterMs,
  });
}

function buildOperations({ blobs, settings }: ObjectPartsOptions, services: LayerServices, isFirst: () => boolean) {
  // Objects have sidecars, which are themselves stored as objects.
  const sidecars: Sidecars = new Sidecars({ ...services, isFirst, objects: () => objects });
  const objects = new Objects({
    ...services,
    ...blobs,
    sidecars,
    keepMs: settings.CASK_FILES_KEEP,
    encryptionKeys: settings.CASK_ENCRYPTION_KEYS,
    encryptsAll: settings.CASK_ENCRYPT_ALL,
  });
  return {
    objects,
    sidecars,
    uniqueObjects: new UniqueObjects({ ...services, objects, bucket: COCKATIEL_BUCKET }),
    cacheObjects: new CacheObjects({ ...services, objects }),
    multipart: new MultipartUploads({ ...services, objects, sidecars }),
    accessTimes: new AccessTimes(services),
  };
}
