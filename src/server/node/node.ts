import { existsSync } from "node:fs";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { Dashboard } from "../../api/console/dashboard/dashboard.ts";
import { batched } from "../../api/http/server/batched.ts";
import { HttpServer } from "../../api/http/server/server.ts";
import { SEND_THREADS } from "../../api/http/transfer/send-threads.ts";
import { s3Handler } from "../../api/s3/handler.ts";
import { answerMisdirected } from "../../api/s3/main-port.ts";
import { formationOf } from "../../api/schemas/formation.ts";
import { audited } from "../../api/serving/audit/audit.ts";
import type { BaseContext, StatusContext } from "../../api/serving/context.ts";
import { notReadyBecause } from "../../api/status/readiness.ts";
import type { Config } from "../../config/config.ts";
import { DISK_THREADS_COUNT } from "../../config/config.ts";
import { budgetOf } from "../../config/memory-setting.ts";
import { readTakeover, TAKEOVER_FILE } from "../../config/minio/takeover-state.ts";
import { foldersOf } from "../../config/node-folders.ts";
import { summaryOf } from "../../config/summary.ts";
import { BackgroundRates } from "../../core/async/background-rates.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { Worker } from "../../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { HASH_POOL } from "../../core/hashing/hash-pool.ts";
import { DAY_MS } from "../../core/limits.ts";
import { memorySizes, setBudget } from "../../core/memory/budget.ts";
import { SystemRandom } from "../../core/random.ts";
import { loadLateModules } from "../../core/runtime/late.ts";
import { READS_PER_REPLICA } from "../../core/threads/read-limit.ts";
import { BUILD } from "../../core/version.ts";
import { Identity } from "../../dht/cluster/identity.ts";
import { thisMachine } from "../../dht/node/machine.ts";
import { answeringChallenges } from "../../dht/peer/proof.ts";
import { PinnedFolders } from "../../dht/storage/fs/pinned-folders.ts";
import { type OpenedBackend, openBackend } from "../../dht/storage/open.ts";
import { Keyring } from "../../model/encryption/keyring.ts";
import type { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import { buildAccess } from "./access.ts";
import { buildContinuousBackup } from "./backup/continuous-backup.ts";
import { Certificates, type CertificatesOptions } from "./certificates.ts";
import { baseContext, mainPortContexts, type Parts, s3Context, statusContext } from "./contexts.ts";
import { DeclaredBuckets } from "./declared-buckets.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { DriveListener } from "./drive-listener.ts";
import { buildEvents } from "./events.ts";
import { addGauges } from "./gauges.ts";
import { buildLossSearches } from "./loss-searches.ts";
import { type FinishedTakeover, MinioWatch, volumeOf } from "./minio-watch.ts";
import { openMetadataStore } from "./objects.ts";
import { buildParts, type NodeParts, startParts, stopParts } from "./parts.ts";
import { protectFolders } from "./protect-folders.ts";
import { settingsRenewal } from "./renewal.ts";
import { buildStandaloneBlobs } from "./standalone-blobs.ts";
import type { Condition, Supervisable } from "./supervised.ts";
import { Wiring } from "./wiring.ts";

/** A lone node often needs only the S3 API, so it loads the others at their first request. */
const loadMainApi = () => import("../../api/main/request-handler.ts");
const loadCockatielApi = () => import("../../api/main/objects/cockatiel.ts");

/** Loads all that a lone node leaves until its first use. */
export async function loadClusterModules(): Promise<void> {
  await Promise.all([loadMainApi(), loadCockatielApi()]);
  loadLateModules();
}

/** Where a server listens whose real address belongs to the supervisor. */
const BEHIND_SUPERVISOR = { host: "127.0.0.1", port: 0 };

/** The workers that poll for changes on other nodes. A node that can't have peers runs them less often. */
const CLUSTER_WORKERS = [
  "names",
  "compare names",
  "keys",
  "placement",
  "trim",
  "handover",
  "drain",
  "repair",
  "lost files",
];
const ALONE_WAIT_MS = 60_000;
/** A lone node waits this long between the steps of a resting scrub, and at least this long between two passes. */
const ALONE_SCRUB_WAIT_MS = 600_000;

/**
 * A node whose drive was detached refuses all changes, and ends after this time unless the drive is back. Perhaps
 * nothing would start it again. The node of one of several drives ends at once, because its supervisor does.
 */
const REMOUNT_GRACE_MS = 30_000;

export interface CaskNode extends Supervisable {
  readonly uuid: string;
  /** `onListening` is called when all ports are bound. No S3 request is answered before it has resolved. */
  start(onListening?: () => Promise<void>): Promise<{ readonly port: number; readonly s3ApiPort: number | undefined }>;
  /** Has no effect if the bucket exists. Needs no access key. */
  createBucket(name: string): Promise<void>;
  /** Opens the audit log and reads certificates again (SIGHUP) and, with `read`, secrets and rates. */
  renew(read?: () => Config): Promise<void>;
  /** Announces that the node leaves, completes active requests, and releases the data folder. */
  stop(): Promise<void>;
}

/** Creates all parts of a node. Does not listen for requests yet. */
export async function createNode(dependencies: NodeDependencies): Promise<CaskNode> {
  let finished: FinishedTakeover | undefined;
  for (const folder of [dependencies.config.CASK_STATE_DIR, dependencies.config.CASK_DISK_BACKEND_ROOT]) {
    const takeover = existsSync(join(folder, TAKEOVER_FILE)) ? await readTakeover(folder) : null;
    if (takeover?.state === "done") finished ??= { stateFolder: folder, state: takeover };
    if (takeover?.state === "running")
      throw new CaskError(
        "BAD_ROOT",
        `${folder} has an unfinished copy of a MinIO volume: finish it with "cask server"`,
      );
  }
  const machine = { ...(dependencies.machine ?? thisMachine), minioVolume: finished && volumeOf(finished) };
  return withParts({ ...dependencies, machine }, async (parts, folders) => {
    // `cask server` always has access keys, and its folders keep their group, because a container's user may change.
    if (!parts.machine.drive) await protectFolders(parts.config, parts.log);
    parts.objectLayer.objects.buckets.minioOrigin.isOnDrive = finished !== undefined;
    return withServers(parts, folders, finished && new MinioWatch(finished, parts));
  });
}

/** Each send thread can lose a disk thread to a hanging replica, and one disk thread must remain even then. */
function sendThreadCountOf({ CASK_SEND_THREADS, CASK_MAX_PROCS }: NodeDependencies["config"]): number {
  if (!CASK_SEND_THREADS) return 0;
  const spareDiskThreads = (CASK_MAX_PROCS ?? DISK_THREADS_COUNT) - READS_PER_REPLICA - 1;
  return Math.min(memorySizes().sendThreadCount, availableParallelism(), Math.max(0, spareDiskThreads));
}

/** Opens the data folder and builds the parts. Releases the folder if that or `complete` fails. */
export async function withParts<T>(
  dependencies: NodeDependencies,
  complete: (parts: NodeParts, folders: PinnedFolders) => T | Promise<T>,
): Promise<T> {
  const { config, log, clock = new SystemClock(), random = new SystemRandom(), machine = thisMachine } = dependencies;
  const { rates = new BackgroundRates(config, clock), wiring = new Wiring() } = dependencies;
  const folders = new PinnedFolders(machine.fileSystem);
  const all = { ...dependencies, clock, random, machine: { ...machine, fileSystem: folders.files }, rates, wiring };
  setBudget(budgetOf(config));
  HASH_POOL.maxThreads = Math.min(memorySizes().hashThreadCount, availableParallelism());
  SEND_THREADS.allow(sendThreadCountOf(config), log);
  // In a cluster, the pause of a late module would look like a slow node.
  if (config.CASK_GOSSIP_PORT !== "off") await loadClusterModules();
  // The disk backend creates its own folder, and makes that durable.
  const isStateWithBlobs = config.CASK_BACKEND === "disk" && config.CASK_STATE_DIR === config.CASK_DISK_BACKEND_ROOT;
  if (!isStateWithBlobs) await makeStateFolder(all);
  const opened = await openBackend(config, {
    uuid: (assertNew) =>
      Identity.uuidOf({ stateFolder: config.CASK_STATE_DIR, configuredUuid: config.CASK_UUID, random }, assertNew),
    clock,
    random,
    files: folders.files,
    compactionRate: rates.newLimit("CASK_REPAIR_RATE"),
    onNotice: (message) => log.warn({}, message),
    onLost: dependencies.onFatal,
    ...wiring.backend,
  });
  let metastore: MetadataStore | undefined;
  try {
    if (config.CASK_BACKEND !== "memory") for (const folder of foldersOf(config)) await folders.pin(folder);
    metastore = await openMetadataStoreWithBallast(all, opened);
    const keyring = new Keyring(config.CASK_ENCRYPTION_KEYS);
    const needed = metastore.table.neededKeys(clock.wallMs(), (id) => keyring.stateOf(id) !== "missing");
    keyring.renew(config.CASK_ENCRYPTION_KEYS, needed.keys());
    return await complete(await buildParts(all, opened, metastore), folders);
  } catch (error) {
    await metastore?.close();
    await opened.backend.close();
    await folders.close();
    throw error;
  }
}

async function makeStateFolder({ config, machine }: Required<NodeDependencies>): Promise<void> {
  await machine.fileSystem.mkdir(config.CASK_STATE_DIR, { recursive: true }).catch((error: unknown) => {
    const advice = "the process must be able to write to it, or set another CASK_STATE_DIR";
    throw new CaskError(
      "BAD_ROOT",
      `cannot use the state folder ${config.CASK_STATE_DIR} (${messageOf(error)}): ${advice}`,
      error,
    );
  });
}

/** Even to read, SQLite must create its write-ahead log if that is missing, as it is after a visit of `sqlite3`. */
async function openMetadataStoreWithBallast(
  dependencies: Required<NodeDependencies>,
  { releaseBallast }: OpenedBackend,
): Promise<MetadataStore> {
  for (;;) {
    try {
      return await openMetadataStore(dependencies);
    } catch (error) {
      if (!hasCode(error, "NO_SPACE") || !(await releaseBallast?.(0))) throw error;
    }
  }
}

async function withServers(
  built: NodeParts,
  folders: PinnedFolders,
  minioWatch: MinioWatch | undefined,
): Promise<CaskNode> {
  const onKeysChange = (): void => {
    servers.dashboard.stop(); // its viewers are checked when they reconnect
    built.objectLayer.objects.feed.recheck();
  };
  const guards = buildAccess(built, onKeysChange);
  const searches = buildLossSearches(built);
  const { cluster, gossip } = built.members;
  const declaredBuckets = new DeclaredBuckets({ ...built, ...built.objectLayer, cluster, hasGossip: gossip !== null });
  const continuousBackup = buildContinuousBackup(built, () => servers.contexts);
  const workers = [...built.workers, guards.keysWorker, ...searches.workers, ...continuousBackup.workers];
  if (minioWatch) workers.push(minioWatch.worker);
  if (!declaredBuckets.isDone) {
    workers.push(new Worker({ ...built, name: "buckets", intervalMs: DAY_MS, step: () => declaredBuckets.step() }));
  }
  if (built.config.CASK_GOSSIP_PORT === "off" && cluster.members().length === 0) slowDownAlone(workers, built);
  const parts: Parts = {
    ...built,
    ...buildEvents(built),
    ...buildStandaloneBlobs(built),
    ...searches,
    continuousBackup,
    minioWatch,
    guards,
    declaredBuckets,
    workers,
    bound: { port: 0 },
    ...buildReloading(built),
  };
  const base = baseContext(parts);
  const status = statusContext(parts, base);
  const servers = await buildServers(parts, base, status);
  built.wiring.assertConnected();
  const renewSettings = settingsRenewal(parts, onKeysChange);
  return {
    uuid: built.replicas.identity.uuid,
    async start(onListening) {
      const ports = await start(parts, servers);
      const graceMs = built.machine.address ? 0 : REMOUNT_GRACE_MS;
      void folders.lost(built.clock, graceMs).then((error) => error && built.onFatal(error));
      await onListening?.();
      servers.releaseS3();
      return ports;
    },
    adopt: (socket, api) => servers[api]?.adopt(socket),
    noteFirstNode(firstNode) {
      if (built.machine.address) built.machine.address.firstNode = firstNode;
    },
    condition: () => conditionOf(status),
    metrics: async () => (await built.metrics.page()).text,
    async createBucket(name) {
      const { objects } = built.objectLayer;
      await objects.bucketRequests.set(name, {
        createdMs: objects.buckets.settings(name).createdMs ?? built.clock.wallMs(),
      });
    },
    async renew(read) {
      parts.auditFile?.reopen();
      await parts.certificates.reload(listening(servers));
      if (read) renewSettings(read);
    },
    stop: () => stop(parts, servers).then(() => folders.close()),
  };
}

function slowDownAlone(workers: readonly Worker[], { config }: NodeParts): void {
  for (const each of workers) if (CLUSTER_WORKERS.includes(each.name)) each.leastWaitMs = ALONE_WAIT_MS;
  const scrub = workers.find(({ name }) => name === "scrub");
  // With CASK_AAE_INTERVAL, the worker also waits between two blobs.
  if (scrub && config.CASK_AAE_INTERVAL === 0) scrub.leastWaitMs = ALONE_SCRUB_WAIT_MS;
}

function conditionOf(status: StatusContext): Condition {
  const { cluster, writes, replicator } = status;
  const isReady = notReadyBecause(status, "s3") === null;
  return {
    isReady,
    isHealthy: isReady && replicator.provides("localSettings") && writes.isWriteable,
    hasDriveFailed: writes.isFailing,
    isCatchingUp: !replicator.provides("clientService") || writes.isMetadataStuck,
    isShortOfSpace: writes.isLow || writes.hasLackedRoom,
    formation: formationOf({
      node: { joined: cluster.joined },
      members: cluster.members(),
      names: replicator.status(),
    }),
  };
}

async function start(parts: Parts, servers: Servers) {
  const { main, s3, cockatiel } = servers;
  const { config, log, replicas, declaredBuckets } = parts;
  const { cluster, gossip } = parts.members;
  await parts.auditFile?.start();
  const [port, s3ApiPort] = await startParts(parts, async () => {
    // Scripts take an open port as the sign that the buckets exist. A cluster needs its ports to create them.
    const createsBuckets = !gossip && !declaredBuckets.isDone;
    // With a majority quorum, a node confirms no write until its metadata is complete.
    const isOnlyVoter =
      parts.objectLayer.replicator.needsMajority && config.CASK_NEIGHBORS.length + cluster.members().length === 0;
    if (createsBuckets || isOnlyVoter) {
      // These rounds complete a new metadata database. After an error, their worker repeats them and logs it.
      while ((await parts.objectLayer.replicator.rounds.step().catch(() => "idle")) === "busy");
    }
    if (createsBuckets) await declaredBuckets.step();
    const ports = await Promise.all([main.start(), s3?.start(), cockatiel?.start()]);
    await servers.driveListener?.start();
    return ports;
  });
  parts.bound.port = port;
  parts.certificates.watch(listening(servers));
  parts.webhooks.start();
  const url = config.CASK_BASE_URL.replace(/:0$/, `:${port}`);
  const { store } = replicas.backend;
  const ports = { port: config.CASK_PORT || port, s3ApiPort: config.CASK_S3_API_PORT || s3ApiPort };
  log.info({}, summaryOf(config, cluster.view()));
  log.info({ uuid: cluster.uuid, ...ports, store, version: BUILD }, `node ${cluster.uuid} serves ${url}`);
  return { port, s3ApiPort };
}

async function stop(parts: Parts, servers: Servers): Promise<void> {
  parts.certificates.stop();
  await parts.continuousBackup.stop();
  await parts.stopWebhooks(); // before the node leaves, and another one goes on from its cursors
  parts.objectLayer.objects.feed.stop();
  parts.blobCounter.stop();
  await stopParts(parts, () => stopServers(servers));
  await parts.auditFile?.stop();
}

type Servers = Awaited<ReturnType<typeof buildServers>>;

function listening({ main, cockatiel, s3 }: Servers): HttpServer[] {
  return [main, cockatiel, s3].filter((server) => server !== undefined);
}

function stopServers(servers: Servers): Promise<unknown> {
  servers.driveListener?.stop();
  return Promise.all(listening(servers).map((server) => server.stop()));
}

function driveListenerOf({ machine, clock, log }: Parts, main: HttpServer): DriveListener | undefined {
  if (!machine.address?.driveSockets) return undefined;
  const { driveSockets, driveIndex } = machine.address;
  const onConnection = (socket: Socket) => main.adoptPrivate(socket);
  return new DriveListener({ folder: driveSockets.folder, driveIndex, onConnection, clock, log });
}

/** Calls `build` at the first request. Requests wait until it has resolved. */
function builtAtFirstUse(build: () => Promise<RequestListener>): RequestListener {
  let building: Promise<RequestListener> | undefined;
  let handler: RequestListener | undefined;
  return (req, res) => {
    if (handler) return handler(req, res);
    building ??= build();
    void building.then((built) => {
      handler = built;
      handler(req, res);
    });
  };
}

/** The certificates, and the record of refused reloads that they share with the settings. */
function buildReloading(options: CertificatesOptions): Pick<Parts, "certificates" | "refusedReloads"> {
  const refusedReloads: Parts["refusedReloads"] = new Map();
  const certificates = new Certificates({
    ...options,
    onReload(problems) {
      if (problems.length > 0) refusedReloads.set("certificates", problems.join("; "));
      else refusedReloads.delete("certificates");
    },
  });
  return { certificates, refusedReloads };
}

async function buildServers(parts: Parts, base: BaseContext, status: StatusContext) {
  const { config, clock, auditFile } = parts;
  const { address } = parts.machine;
  const needsStandIn = () =>
    status.writes.isFailing || status.writes.isMetadataStuck || !status.replicator.provides("clientService");
  const refusesUploads = () => needsStandIn() || status.writes.hasLackedRoom;
  const dashboard = new Dashboard(status, parts.machine.startCommands);
  const contexts = mainPortContexts(parts, base, status, dashboard);
  addGauges(parts.metrics, status, contexts.peers.figures);
  const auditing = { access: base.access, cluster: status.cluster, clock, random: parts.random };
  const { CASK_HOST: host, CASK_READ_TIMEOUT: headTimeoutMs } = config;
  const listening = { headTimeoutMs, host, ...parts.certificates.serverOptions, clock, log: parts.log };
  const wrapped = (port: string, handler: RequestListener) =>
    auditFile ? audited(auditing, auditFile, port, batched(handler)) : batched(handler);
  const serve = (portSetting: "CASK_COCKATIEL_PORT" | "CASK_S3_API_PORT", handler: RequestListener, ownHost = host) => {
    const port = config[portSetting];
    return port === undefined
      ? undefined
      : new HttpServer({ ...listening, host: ownHost, port, portSetting, handler, ...(address && BEHIND_SUPERVISOR) });
  };
  const forS3 = s3Context(parts, base, status);
  const answersInstead = (req: IncomingMessage, res: ServerResponse) =>
    answerMisdirected(forS3, config.CASK_S3_API_PORT, req, res);
  const mainHandler = builtAtFirstUse(async () => (await loadMainApi()).createRequestHandler(contexts, answersInstead));
  const cockatielHandler = builtAtFirstUse(async () => (await loadCockatielApi()).cockatielHandler(contexts.files));
  const handler = wrapped("main", mainHandler);
  const fastPath =
    base.access.areBlobsPublic && !auditFile ? (await loadMainApi()).fastPathOf(contexts.blobs) : undefined;
  const s3Release = Promise.withResolvers<void>();
  const s3Api = s3Handler(forS3);
  const heldS3Api = builtAtFirstUse(() => s3Release.promise.then(() => s3Api));
  const s3 = wrapped("s3", heldS3Api);
  const logRefusal = ({ socket }: IncomingMessage) =>
    parts.log.warn({ from: socket.remoteAddress }, "refused a request: its cluster secret is missing or wrong");
  const main = new HttpServer({
    ...listening,
    port: config.CASK_PORT,
    ...(address?.isOwn && BEHIND_SUPERVISOR),
    handler: answeringChallenges(
      address?.wrap(handler, needsStandIn) ?? handler,
      parts.members.nodeSecrets,
      logRefusal,
    ),
    fastPath,
    onStop: () => dashboard.stop(),
  });
  const s3Server = serve("CASK_S3_API_PORT", address?.wrapS3(s3, refusesUploads) ?? s3, config.CASK_S3_API_HOST);
  // New connections reach another drive's node. Each one in a client's pool would cost it an upload and a long wait.
  status.writes.onFailure(() => {
    if (address) s3Server?.releaseClients();
    if (address?.isOwn) main.releaseClients();
  });
  return {
    dashboard,
    contexts,
    releaseS3: s3Release.resolve,
    main,
    driveListener: driveListenerOf(parts, main),
    cockatiel: serve("CASK_COCKATIEL_PORT", wrapped("cockatiel", cockatielHandler)),
    s3: s3Server,
  };
}
