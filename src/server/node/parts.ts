import { Metrics } from "../../api/serving/metrics.ts";
import { untilAny, withTimeout } from "../../core/async/deadlines.ts";
import { type StepResult, Worker } from "../../core/async/worker.ts";
import { CaskError } from "../../core/errors.ts";
import { STOP_TIMEOUT_MS } from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { DEPARTURES_EVERY_MS } from "../../dht/cluster/departures.ts";
import { KnownMembers } from "../../dht/cluster/known-members.ts";
import { AntiEntropy } from "../../dht/repair/anti-entropy.ts";
import { ForegroundLoad } from "../../dht/repair/foreground-load.ts";
import { Handover } from "../../dht/repair/handover.ts";
import { parseScrubCheckpoint, type ScrubCheckpoint } from "../../dht/repair/scrub.ts";
import { StateFile } from "../../dht/storage/fs/state-file.ts";
import type { OpenedBackend } from "../../dht/storage/open.ts";
import type { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import { BackupHold } from "../../model/objects/backup-hold.ts";
import { BackupSecret, rootKeyOf } from "../../model/objects/backup-secret.ts";
import { Erasure } from "../../model/objects/gc/erasure.ts";
import { FullDisk } from "../../model/objects/gc/full-disk.ts";
import { Orphans } from "../../model/objects/gc/orphans.ts";
import { isOfLiveVersion } from "../../model/objects/gc/replica-footers.ts";
import { SpaceReclaimer } from "../../model/objects/gc/space-reclaimer.ts";
import { buildBlobs } from "./blobs.ts";
import { readAuthorities } from "./certificates.ts";
import { buildCleanUp } from "./clean-up.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { buildMembers, secretsOf } from "./members.ts";
import { budgetCheck, giveWayToIndex } from "./memory.ts";
import { buildObjects } from "./objects.ts";
import { buildReplicas } from "./replicas.ts";
import { buildIndex } from "./sql-index.ts";

const SPACE_LOOK_EVERY_MS = 5_000;
const PURGE_LOOK_EVERY_MS = 60_000;
const NAMES_LOOK_EVERY_MS = 86_400_000;

/** Time to announce to other nodes that this node is leaving. */
const LEAVE_TIMEOUT_MS = 1_500;

/** Time for the late replicas of uploads that a stopping node has answered. Repair makes the rest. */
const LATE_REPLICAS_WAIT_MS = 2_000;

/** A node without its servers. */
export type NodeParts = Awaited<ReturnType<typeof buildParts>>;

/** Builds and connects all parts that need no socket of their own. The simulator runs these. */
export async function buildParts(
  dependencies: Required<NodeDependencies>,
  opened: OpenedBackend,
  metastore: MetadataStore,
) {
  const built = await build(dependencies, opened, metastore);
  const antiEntropy = buildAntiEntropy(built);
  const index = buildIndex(built);
  const upkeep = buildWorkers(built);
  dependencies.wiring.connect("parts", {
    cluster: built.members.cluster,
    writes: built.replicas.writes,
    fullDisk: built.fullDisk,
    reclaimer: built.reclaimer,
    objectLayer: built.objectLayer,
    purgeWorker: upkeep.purgeWorker,
    announceWorker: upkeep.announceWorker,
    antiEntropy,
    index,
  });
  const workers = [
    ...upkeep.workers,
    ...antiEntropy.workers,
    buildHandover(built, antiEntropy),
    ...built.objectLayer.workers,
    ...(index?.workers ?? []),
  ];
  return { ...built, antiEntropy, index, workers };
}

/** `listen` is called when the parts can answer requests. Resolves with its result. */
export async function startParts<T>(
  { members, objectLayer, workers }: NodeParts,
  listen: () => Promise<T>,
): Promise<T> {
  const { cluster, gossip } = members;
  await cluster.start();
  await objectLayer.generationToken.start();
  const listening = await listen();
  gossip?.gossip.start((event) => gossip.gossipMembers.onEvent(event));
  for (const worker of workers) worker.start();
  return listening;
}

/** `stopListening` must resolve when the last request is answered. */
export async function stopParts(
  { clock, log, ...parts }: NodeParts,
  stopListening: () => Promise<unknown>,
): Promise<void> {
  const { members, workers, antiEntropy, index, replicas, objectLayer, metastore } = parts;
  const late = () => new CaskError("STOPPING", `not complete after ${STOP_TIMEOUT_MS} ms`);
  // A hanging disk must not prevent the shutdown.
  const bounded = (what: string, work: Promise<unknown>) =>
    withTimeout(clock, STOP_TIMEOUT_MS, work, late).catch((error: unknown) =>
      log.warn({ err: error }, `${what} did not stop in time; exiting anyway`),
    );
  await bounded("background work", Promise.all(workers.map((worker) => worker.stop())));
  await bounded("the index", Promise.resolve(index?.close()));
  await bounded("the scrub", antiEntropy.save());
  await members.gossip?.gossip.leave(LEAVE_TIMEOUT_MS);
  await stopListening();
  await objectLayer.exchange.leave();
  await untilAny(clock, LATE_REPLICAS_WAIT_MS, [...parts.blobs.lateUploads.running], () => false);
  await members.gossip?.gossip.stop();
  await members.close();
  await bounded("the list of members", parts.knownMembers.close());
  await bounded("the generation token", objectLayer.generationToken.stop());
  await bounded("the metadata database", metastore.close());
  await bounded("the storage", replicas.backend.close());
  log.info({}, "stopped");
}

/** Each part is built from those before it. */
async function build(dependencies: Required<NodeDependencies>, opened: OpenedBackend, metastore: MetadataStore) {
  const { config, machine, rates, clock, random, log } = dependencies;
  const metrics = new Metrics();
  const knownMembers = new KnownMembers(config.CASK_STATE_DIR, machine.fileSystem);
  const known = await knownMembers.load();
  const isAlone = config.CASK_NEIGHBORS.length === 0 && known.members.length === 0;
  const replicas = await buildReplicas(dependencies, opened, { isAlone, metrics, metastore });
  const authorities = await readAuthorities(config.CASK_SSL_CA);
  const { backend, writes } = replicas;
  const { releaseBallast } = opened;
  const fullDisk = new FullDisk({ metastore, writes, releaseBallast, log });
  await fullDisk.check();
  const hasData = () => (backend.ready && backend.count > 0) || metastore.table.greatestId() !== null;
  const members = await buildMembers(dependencies, { replicas, knownMembers, known, metrics, authorities, hasData });
  const { fileSystem: files, siblingDrives } = machine;
  const blobs = await buildBlobs({ ...replicas, ...members, config, files, siblingDrives, clock, random, log });
  const objectLayer = buildObjects({ ...dependencies, ...replicas, ...members, metastore, blobs, settings: config });
  const { objects, replicator, sidecars, collector } = objectLayer;
  const { buckets, history } = objects;
  const view = () => members.cluster.view();
  const services = { metastore, replicator, buckets, view, clock, random, log };
  const historyGivesWay = config.CASK_HISTORY_GIVES_WAY;
  const reclaimer = new SpaceReclaimer({ ...services, history, historyGivesWay, writes, collector });
  const foreground = new ForegroundLoad(clock);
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
  return {
    ...dependencies,
    backupHold: buildBackupHold(dependencies, metastore),
    cleanUp,
    opened,
    metrics,
    authorities,
    replicas,
    members,
    knownMembers,
    blobs,
    metastore,
    objectLayer,
    foreground,
    orphans,
    erasure,
    fullDisk,
    reclaimer,
  };
}

type Built = Awaited<ReturnType<typeof build>>;

function buildAntiEntropy({ config, opened, metrics, replicas, members, ...parts }: Built): AntiEntropy {
  const { segments } = opened;
  const scrubFile = new StateFile(config.CASK_STATE_DIR, "scrub.json", parts.machine.fileSystem);
  return new AntiEntropy({
    ...parts,
    ...replicas,
    cluster: members.cluster,
    pendingResignation: () => parts.objectLayer.replicator.pendingResignation(),
    fetchBans: () => parts.objectLayer.replicator.pull("all"),
    isInUse: (key) => isOfLiveVersion({ backend: replicas.backend, metastore: parts.metastore }, key),
    compact: segments ? (signal) => segments.compact(signal) : undefined,
    segments,
    settings: config,
    scrubPlace: {
      load: async () => parseScrubCheckpoint(await scrubFile.read()),
      save: (place: ScrubCheckpoint) => scrubFile.write(place),
    },
    counters: {
      rebalanced: ({ result }) => metrics.countRepair(result),
      deleted: () => metrics.rebalanceDeletes.inc(),
    },
  });
}

function buildHandover(
  { config, opened, replicas, members, objectLayer, metrics, rates, clock, random, log }: Built,
  { workers }: AntiEntropy,
): Worker {
  const handover = new Handover({
    ...replicas,
    inventory: replicas.backend,
    view: () => members.cluster.view(),
    rate: rates.newLimit("CASK_REPAIR_RATE"),
    beginErasure: () => opened.segments?.beginErasure(),
    pushMetadata: (uuid) => objectLayer.replicator.pushTo(uuid),
    graceMs: config.CASK_TRIM_GRACE,
    dryRun: config.CASK_TRIM_DRY_RUN,
    onDeleted: () => metrics.rebalanceDeletes.inc(),
    clock,
    random,
    log,
  });
  // An operator who pauses trimming expects every replica to stay.
  const trim = workers.find(({ name }) => name === "trim");
  const step = async (signal: AbortSignal) => (trim?.status().state === "paused" ? "idle" : handover.step(signal));
  return new Worker({ name: "handover", intervalMs: SPACE_LOOK_EVERY_MS, step, clock, random, log });
}

function buildWorkers({
  blobs,
  machine,
  config,
  replicas,
  members,
  orphans,
  erasure,
  fullDisk,
  reclaimer,
  clock,
  random,
  log,
}: Built) {
  const worker = (name: string, intervalMs: number, step: (signal: AbortSignal) => Promise<StepResult>) =>
    new Worker({ name, intervalMs, step, clock, random, log });
  const hasDefaultCache = config.CASK_CACHE_BYTES === memorySizes().blobCacheBytes;
  const checkBudget = budgetCheck(log, { isOneOfSeveralDrives: machine.address !== undefined });
  const space = worker("space", SPACE_LOOK_EVERY_MS, async () => {
    if (replicas.backend.ready) {
      giveWayToIndex(replicas.backend.count, hasDefaultCache ? blobs.cache : undefined);
      checkBudget(replicas.backend.count);
    }
    await replicas.writes.check();
    await fullDisk.check();
    reclaimer.makeRoomForPeer();
    return "idle";
  });
  const names = worker("lost names", NAMES_LOOK_EVERY_MS, (signal) => orphans.check(signal));
  const purgeWorker = worker("purge", PURGE_LOOK_EVERY_MS, (signal) => erasure.step(signal));
  const workers = [space, names, purgeWorker, blobs.twinsWorker];
  if (config.CASK_CLUSTER_SECRET !== undefined) {
    workers.push(worker("placement", config.CASK_HEARTBEAT_INTERVAL, (signal) => members.coordinator.step(signal)));
  }
  if (!members.gossip) return { workers, purgeWorker, announceWorker: null };

  const { gossipMembers, join } = members.gossip;
  const announceWorker = worker("announce", config.CASK_HEARTBEAT_INTERVAL, async () => {
    gossipMembers.announce();
    return "idle";
  });
  workers.push(
    announceWorker,
    worker("departures", DEPARTURES_EVERY_MS, (signal) => members.departures.step(signal)),
    worker("join", config.CASK_HEARTBEAT_INTERVAL, (signal) => join.step(signal)),
  );
  return { workers, purgeWorker, announceWorker };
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
