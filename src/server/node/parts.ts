import { Metrics } from "../../api/serving/metrics.ts";
import { type StepResult, Worker } from "../../core/async/worker.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { buildDht, type Dht, startDht, stopDht, stoppedInTime } from "../../dht/node/dht.ts";
import { secretsOf } from "../../dht/node/settings.ts";
import type { OpenedBackend } from "../../dht/storage/open.ts";
import type { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import { BackupHold } from "../../model/objects/backup-hold.ts";
import { BackupSecret, rootKeyOf } from "../../model/objects/backup-secret.ts";
import { Erasure } from "../../model/objects/gc/erasure.ts";
import { FullDisk } from "../../model/objects/gc/full-disk.ts";
import { Orphans } from "../../model/objects/gc/orphans.ts";
import { SpaceReclaimer } from "../../model/objects/gc/space-reclaimer.ts";
import { readAuthorities } from "./certificates.ts";
import { buildCleanUp } from "./clean-up.ts";
import { countersOf } from "./counters.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { budgetCheck, giveWayToIndex } from "./memory.ts";
import { buildObjects } from "./objects.ts";
import { buildIndex } from "./sql-index.ts";

const PURGE_LOOK_EVERY_MS = 60_000;
const NAMES_LOOK_EVERY_MS = 86_400_000;

/** A node without its servers. */
export type NodeParts = Awaited<ReturnType<typeof buildParts>>;

/** Builds the blob cluster, and on it all other parts that need no socket of their own. The simulator runs these. */
export async function buildParts(
  dependencies: Required<NodeDependencies>,
  opened: OpenedBackend,
  metastore: MetadataStore,
) {
  const { config, wiring, clock, random, log } = dependencies;
  const metrics = new Metrics();
  const authorities = await readAuthorities(config.CASK_SSL_CA);
  const forDht = { ...dependencies, authorities, counters: countersOf(metrics) };
  const dht = await buildDht(forDht, opened, wiring.upperLayerOf(metastore));
  const built = { ...(await buildOn(dht, dependencies, opened, metastore)), metrics, authorities };
  const { orphans, erasure, objectLayer } = built;
  const index = buildIndex(built);
  const worker = (name: string, intervalMs: number, step: (signal: AbortSignal) => Promise<StepResult>) =>
    new Worker({ name, intervalMs, step, clock, random, log });
  const namesWorker = worker("lost names", NAMES_LOOK_EVERY_MS, (signal) => orphans.check(signal));
  const purgeWorker = worker("purge", PURGE_LOOK_EVERY_MS, (signal) => erasure.step(signal));
  wiring.connect("parts", { ...built, dht, purgeWorker, index, onSpaceChecked: spaceCheckOf(built) });
  const workers = [
    ...dht.workers.toSpliced(1, 0, namesWorker, purgeWorker),
    ...objectLayer.workers,
    ...(index?.workers ?? []),
  ];
  return { ...built, index, workers };
}

/** `listen` is called when the parts can answer requests. Resolves with its result. */
export function startParts<T>(parts: NodeParts, listen: () => Promise<T>): Promise<T> {
  return startDht(parts, async () => {
    await parts.objectLayer.generationToken.start();
    return listen();
  });
}

/** `stopListening` must resolve when the last request is answered. */
export async function stopParts(parts: NodeParts, stopListening: () => Promise<unknown>): Promise<void> {
  const { index, replicas, objectLayer, metastore, log } = parts;
  await stopDht(parts, async () => {
    await stopListening();
    await objectLayer.exchange.leave();
  });
  await stoppedInTime(parts, "the index", Promise.resolve(index?.close()));
  await stoppedInTime(parts, "the generation token", objectLayer.generationToken.stop());
  await stoppedInTime(parts, "the metadata database", metastore.close());
  await stoppedInTime(parts, "the storage", replicas.backend.close());
  log.info({}, "stopped");
}

/** Each part is built from those before it. */
async function buildOn(
  dht: Dht,
  dependencies: Required<NodeDependencies>,
  opened: OpenedBackend,
  metastore: MetadataStore,
) {
  const { config, machine, rates, clock, random, log } = dependencies;
  const { replicas, members, blobs, foreground } = dht;
  const { backend, writes } = replicas;
  const fullDisk = new FullDisk({ metastore, writes, releaseBallast: opened.releaseBallast, log });
  await fullDisk.check();
  const objectLayer = buildObjects({ ...dependencies, ...replicas, ...members, metastore, blobs, settings: config });
  const { objects, replicator, sidecars, collector } = objectLayer;
  const { buckets, history } = objects;
  const view = () => members.cluster.view();
  const services = { metastore, replicator, buckets, view, clock, random, log };
  const historyGivesWay = config.CASK_HISTORY_GIVES_WAY;
  const reclaimer = new SpaceReclaimer({ ...services, history, historyGivesWay, writes, collector });
  const rate = rates.newLimit("CASK_SCRUB_RATE");
  const orphans = new Orphans({ ...services, sidecars, backend, rate, foreground });
  const erasure = new Erasure({
    ...opened,
    fates: replicas.fates,
    minioVolume: machine.minioVolume,
    metastore,
    replicator,
    view,
    collector,
    writes,
    onCorrupt: (key) => replicas.queue.add(key, 1),
  });
  const cleanUp = buildCleanUp({
    ...services,
    localPeer: replicas.localPeer,
    inventory: backend,
    backend: opened.backend,
    cache: blobs.cache,
    fates: replicas.fates,
    get: blobs.get,
    removals: () => members.cluster.removalsDigest,
  });
  const backupHold = buildBackupHold(dependencies, metastore);
  const upper = { metastore, objectLayer, orphans, erasure, cleanUp, fullDisk, reclaimer, backupHold };
  return { ...dht, ...dependencies, ...upper, opened };
}

/** Returns what follows each measurement of the free space. */
function spaceCheckOf(built: Awaited<ReturnType<typeof buildOn>>): () => Promise<void> {
  const { config, machine, replicas, blobs, fullDisk, reclaimer, log } = built;
  const hasDefaultCache = config.CASK_CACHE_BYTES === memorySizes().blobCacheBytes;
  const checkBudget = budgetCheck(log, { isOneOfSeveralDrives: machine.address !== undefined });
  return async () => {
    if (replicas.backend.ready) {
      giveWayToIndex(replicas.backend.count, hasDefaultCache ? blobs.cache : undefined);
      checkBudget(replicas.backend.count);
    }
    await fullDisk.check();
    reclaimer.makeRoomForPeer();
  };
}

function buildBackupHold({ config, machine }: Required<NodeDependencies>, metastore: MetadataStore): BackupHold {
  const secret = new BackupSecret(metastore, {
    secrets: secretsOf(config),
    rootKey: rootKeyOf(config),
    isGenerated: machine.drive?.attributes.isSecretGenerated === true,
    former: machine.drive?.attributes.formerSecrets ?? [],
  });
  return new BackupHold(metastore, config, secret);
}
