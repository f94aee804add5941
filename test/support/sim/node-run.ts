import type { StatusContext } from "../../../src/api/serving/context.ts";
import { loadConfig } from "../../../src/config/config.ts";
import { BackgroundRates } from "../../../src/core/async/background-rates.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { type StepResult, Worker } from "../../../src/core/async/worker.ts";
import { CaskError, hasCode } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import { LogRing, silentLogger } from "../../../src/core/log.ts";
import type { Random } from "../../../src/core/random.ts";
import type { Cluster } from "../../../src/dht/cluster/cluster.ts";
import type { Heartbeat } from "../../../src/dht/cluster/heartbeat.ts";
import type { Identity } from "../../../src/dht/cluster/identity.ts";
import type { Placements } from "../../../src/dht/cluster/placements.ts";
import type { Blobs } from "../../../src/dht/node/blobs.ts";
import type { OwnDrive } from "../../../src/dht/node/own-drive.ts";
import { UuidConflict } from "../../../src/dht/peer/node-client.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import { makeTables } from "../../../src/dht/placement/table.ts";
import type { AntiEntropy } from "../../../src/dht/repair/anti-entropy.ts";
import type { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import type { Backend } from "../../../src/dht/storage/backend.ts";
import { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import type { KeySet } from "../../../src/dht/storage/key-table.ts";
import type { OpenedBackend } from "../../../src/dht/storage/open.ts";
import type { Compacted } from "../../../src/dht/storage/segments/compaction.ts";
import type { ObjectVersion, StaleReads } from "../../../src/model/metadata/object-version.ts";
import type { MetadataAntiEntropy } from "../../../src/model/metadata/replication/anti-entropy.ts";
import { BACKLOG_SIZES, type BacklogSizes } from "../../../src/model/metadata/store/backlog/backlog.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { type MetadataTable, openTable } from "../../../src/model/metadata/store/table.ts";
import { callAlone } from "../../../src/model/metadata/store/writer/thread.ts";
import type { MultipartUploads } from "../../../src/model/objects/multipart/multipart-uploads.ts";
import type { Objects } from "../../../src/model/objects/objects.ts";
import type { UniqueObjects } from "../../../src/model/objects/unique-objects.ts";
import type { Machine } from "../../../src/server/node/machine.ts";
import { buildParts, type NodeParts, startParts, stopParts } from "../../../src/server/node/parts.ts";
import { Wiring } from "../../../src/server/node/wiring.ts";
import { NO_EPOCHS } from "../fakes/no-epochs.ts";
import { statusContextOf } from "./health/status-context.ts";
import type { SimClock, SimTime } from "./sim-clock.ts";
import type { SimNetwork } from "./sim-network.ts";
import { type ServingNode, SimPeer } from "./sim-peer.ts";
import type { SimProcess } from "./sim-process.ts";

export const ROOT = "/disk";

/** Notices about segments that count as events. */
const NOTICES: ReadonlyArray<readonly [RegExp, string]> = [
  [/whose writing a crash interrupted/, "torn tail cut off"],
  [/is damaged in \d+ places/, "damage found at a start"],
  [/segments\/\w+\.seg is missing|are missing or too short/, "segment missed at a start"],
  [/restored the damaged header/, "segment header restored"],
  [/has no readable header/, "segment without a header at a start"],
];

export interface SimSettings {
  readonly replication: number;
  /** Undefined: the default of CASK_MAX_REPLICATION. */
  readonly maxReplication: number | undefined;
  readonly writeQuorum: number;
  readonly repairGraceMs: number;
  readonly trimGraceMs: number;
  readonly writeable: boolean;
  readonly filesKeepMs: number;
  /** By default, series are retired as soon as possible. */
  readonly spareSeriesCount?: number;
  /** The zone of a node, like CASK_ZONE. */
  readonly zoneOf?: (uuid: string) => string;
  /** The id that `cask server` would give the machine of a node. */
  readonly machineOf?: (uuid: string) => string;
  /** Default: auto. */
  readonly staleReads?: StaleReads;
  /** With these keys, all files are encrypted. */
  readonly encryptionKeys?: readonly string[];
  /** Uploads stay plaintext beside a master key, like the objects of a store that got its key later. */
  readonly keepsPlaintext?: boolean;
  /** CASK_PLACEMENT=table. */
  readonly usesTable: boolean;
  readonly segments: {
    readonly segmentBlobMaxBytes: number;
    readonly maxSegmentBytes?: number;
    readonly checkpointEveryBytes?: number;
  };
  /** The node knows no epochs, so it neither announces any nor keeps a pledge. */
  readonly isRelease011?: boolean;
  /** Whether the metadata database takes space on the disk. */
  readonly chargesForMetadata?: boolean;
  readonly backlogSizes?: BacklogSizes;
  /** Further settings, which override those that the simulator chooses. */
  readonly variables?: Readonly<Record<string, string | number | boolean>>;
}

export interface NodeOptions {
  readonly uuid: string;
  readonly url: string;
  /** The base URLs of all others, like CASK_NEIGHBORS. */
  readonly neighbors: readonly string[];
  readonly settings: SimSettings;
  /** The access of this process to its disk. */
  readonly disk: SimProcess;
  readonly clock: SimClock;
  readonly time: SimTime;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly at: (url: string) => NodeRun | null;
  /** Wraps the backend to observe its changes. */
  readonly watch: (backend: Backend, node: NodeRun) => Backend;
  readonly onEvent: (what: string) => void;
  /** Returns whether the process was killed at this point. */
  readonly onPoint: (point: string) => boolean;
  /** Called before a compaction. */
  readonly beforeCompaction: () => void;
  readonly onMarked: (key: Key) => void;
  /** Wraps what stores blobs. */
  readonly watchPut: (put: Blobs["put"]["receive"]) => Blobs["put"]["receive"];
  readonly metastore: SimDirectoryFile;
}

/** The SQLite file with the list of names. */
export interface SimDirectoryFile {
  load(): Uint8Array | undefined;
  save(image: Uint8Array): void;
  onOpen(table: MetadataTable): void;
  isInPlace(): boolean;
  /** Called before each write. May wait, or reject as a failed disk does. */
  beforeWrite(): Promise<void> | undefined;
}

/**
 * One process of a node: the production code above the operating system, the sockets and gossip.
 */
export class NodeRun implements ServingNode {
  readonly uuid: string;
  readonly url: string;
  readonly clock: SimClock;
  readonly startNonce: string;
  private readonly options: NodeOptions;
  private alive = true;
  /** True when all the fields below exist. */
  ready = false;
  cluster!: Cluster;
  placements!: Placements;
  heartbeat!: Heartbeat;
  blobs!: Blobs;
  antiEntropy!: AntiEntropy;
  localPeer!: LocalPeer;
  identity!: Identity;
  namesExchange!: ServingNode["namesExchange"];
  decider!: ServingNode["decider"];
  comparison!: MetadataAntiEntropy;
  objects!: Objects;
  multipart!: MultipartUploads;
  uniqueObjects!: UniqueObjects;
  /** Resolves when the process ends. */
  readonly ended: Promise<void>;
  private end: () => void = () => undefined;
  /** The time by which this node dates changes. Set at its start. */
  clusterClock!: MetadataStore["clock"];
  private table: MetadataTable | undefined;
  /** The keys that the node knows it has. */
  known!: Pick<KeySet, "has">;
  store = "";
  /** By the ids of uploads: whether this process has written their row, or only tried to write an open one. */
  readonly rows = new Map<string, "tried" | "written">();
  parts!: NodeParts;
  private statusContext: StatusContext | undefined;
  private sleeping: Array<() => void> = [];

  constructor(options: NodeOptions) {
    this.options = options;
    this.uuid = options.uuid;
    this.url = options.url;
    this.clock = options.clock;
    this.startNonce = options.random.hex(8);
    this.ended = new Promise((resolve) => {
      this.end = resolve;
    });
  }

  get settings(): SimSettings {
    return this.options.settings;
  }

  get metastore(): MetadataStore {
    return this.parts.metastore;
  }

  get metadataRoom() {
    return this.parts.metastore.room;
  }

  get status(): StatusContext {
    this.statusContext ??= statusContextOf(this.parts);
    return this.statusContext;
  }

  get vouchServer() {
    return this.blobs.vouchServer;
  }

  get isWriteable(): boolean {
    return this.cluster.isWriteable;
  }

  isAlive(): boolean {
    return this.alive;
  }

  whenAwake(then: () => void): void {
    if (this.clock.isFrozen) this.sleeping.push(then);
    else then();
  }

  freeze(ms: number): void {
    this.clock.freeze(ms);
    this.options.time.at(this.options.time.nowMs + ms, () => {
      if (this.clock.isFrozen || !this.alive) return;
      for (const then of this.sleeping.splice(0)) then();
    });
  }

  /** Ends the process immediately, whatever it is doing. */
  die(): void {
    if (this.alive && this.table) this.options.metastore.save(this.table.serialize());
    this.alive = false;
    this.ready = false;
    this.clock.kill();
    this.sleeping = [];
    this.options.disk.kill();
    this.end();
  }

  /**
   * Runs a step before and after which the process can be killed. The rest is then never executed.
   */
  async through<T>(step: string, work: () => Promise<T>): Promise<T> {
    const { onPoint } = this.options;
    if (!this.alive) return new Promise<T>(() => undefined);
    if (this.alive && onPoint(`before ${step}`)) return new Promise<T>(() => undefined);
    const result = await work();
    if (step === "segments.checkpoint" && this.alive) this.options.onEvent("checkpoint written");
    if (this.alive && onPoint(`after ${step}`)) return new Promise<T>(() => undefined);
    return result;
  }

  /** Makes the given methods of an object steps. */
  private instrument(of: string, target: object, names: readonly string[]): void {
    const methods = target as Record<string, (...args: unknown[]) => Promise<unknown>>;
    for (const name of names) {
      const method = (methods[name] as (...args: unknown[]) => Promise<unknown>).bind(target);
      methods[name] = (...args) => this.through(`${of}.${name}`, () => method(...args));
    }
  }

  worker(name: string): Worker {
    return this.parts.workers.find((worker) => worker.name === name) as Worker;
  }

  /** Stops like SIGTERM: completes the current work and releases the data folder. */
  stop(): Promise<void> {
    return stopParts(this.parts, async () => {
      this.ready = false;
    });
  }

  private async compact(disk: DiskBackend, signal: AbortSignal): Promise<Compacted> {
    this.options.beforeCompaction();
    const compacted = await disk.compact(signal);
    if (compacted.segment !== null)
      this.options.onEvent(compacted.corrupt.length > 0 ? "compaction stuck" : "compacted");
    return compacted;
  }

  private noticed(message: string): void {
    for (const [pattern, event] of NOTICES) if (pattern.test(message)) this.options.onEvent(event);
  }

  /** Rejects if the disk prevents it. */
  async start(): Promise<void> {
    const { clock, random, onEvent } = this.options;
    const onFatal = () => {
      onEvent("refused: its UUID is in use");
      this.die();
    };
    const config = configOf(this.options);
    const log = silentLogger();
    const dependencies = { config, machine: this.machine(), clock, random, log, logRing: new LogRing(), onFatal };
    const wiring = new Wiring();
    const disk = await (config.CASK_BACKEND === "s3"
      ? this.openBucket(wiring, config.CASK_S3_BUCKET)
      : this.openDisk());
    const rates = new BackgroundRates(config, clock);
    const metastore = this.openMetadataStore(wiring);
    this.clusterClock = metastore.clock;
    const parts = await buildParts({ ...dependencies, wiring, rates }, disk, metastore);
    const { cluster, placements, heartbeat } = parts.members;
    const { objects, exchange, decider, comparison, multipart, uniqueObjects } = parts.objectLayer;
    objects.keySelector.encryptsOnlyOnRequest = this.settings.keepsPlaintext === true;
    Object.assign(this, { namesExchange: exchange, decider });
    const { localPeer, identity } = parts.replicas;
    Object.assign(this, { parts, cluster, placements, heartbeat, objects, comparison, multipart, uniqueObjects });
    Object.assign(this, { localPeer, identity, blobs: parts.blobs, antiEntropy: parts.antiEntropy });
    if (this.settings.isRelease011) forgetEpochs(parts);
    this.observe(parts);
    const join = async (): Promise<StepResult> => {
      if (!cluster.joined) await Promise.all(this.options.neighbors.map((url) => this.meet(url)));
      return "idle";
    };
    parts.workers.push(new Worker({ name: "join", intervalMs: 2_000, step: join, clock, random, log }));
    await startParts(parts, async () => {
      this.ready = this.alive;
    });
  }

  /** The bucket must be a `SimBucket`. */
  private async openBucket(wiring: Wiring, bucket = ""): Promise<OpenedBackend> {
    const { S3Backend } = await import("../../../src/dht/storage/s3/s3.ts"); // the S3 library takes long to load
    const { uuid, clock, random, disk } = this.options;
    const credentials = { accessKeyId: "simulated", secretAccessKey: "simulated" };
    const backend = await S3Backend.open({
      place: {
        bucket,
        prefix: uuid,
        region: "us-east-1",
        endpoint: "http://127.0.0.1:1",
        forcePathStyle: true,
        credentials,
      },
      uuid,
      stateDir: ROOT,
      clock,
      random,
      files: disk.files,
      takeLock: disk.takeLock,
      onNotice: (message) => this.noticed(message),
      onLost: () => this.die(),
      ...wiring.backend,
    });
    this.store = backend.store;
    return { backend, s3Figures: () => backend.figures(), segments: null };
  }

  private async openDisk(): Promise<OpenedBackend> {
    const { clock, random, settings } = this.options;
    const { files, takeLock } = this.options.disk;
    const disk = await DiskBackend.open({
      root: ROOT,
      random,
      onNotice: (message) => this.noticed(message),
      files,
      takeLock,
      clock,
      keepFreeBytes: configOf(this.options).CASK_KEEP_FREE,
      ...settings.segments,
      compactionRate: new RateLimit(20_000_000, clock),
    });
    const { hasLost, known } = disk;
    this.store = disk.store;
    this.known = known.table;
    if (hasLost) this.options.onEvent("segments have lost copies");
    this.instrument("segments", disk["segments"], ["move", "deleteAgain", "drop", "checkpoint"]);
    const compact = (signal: AbortSignal) => this.compact(disk, signal);
    const segments = {
      hasLost,
      known,
      noteLoss: () => disk.noteLoss(),
      compact,
      inspect: (verify: (key: Key) => Promise<void>) => disk.inspect(verify),
      get hasSuspects() {
        return disk.hasSuspects;
      },
      beginErasure: () => disk.beginErasure(),
      get unerasedCount() {
        return disk.unerasedCount;
      },
    };
    const releaseBallast = (keptBytes: number) => disk.releaseBallast(keptBytes);
    const ballast = settings.chargesForMetadata && { releaseBallast };
    return { backend: this.options.watch(disk, this), s3Figures: () => null, segments, ...ballast };
  }

  private machine(): Machine {
    const { disk, url: from, network, onEvent } = this.options;
    const machine = this.settings.machineOf?.(this.uuid);
    return {
      ...(machine && { drive: { attributes: { machine, mountDepth: 0 } } as OwnDrive }),
      fileSystem: disk.files,
      pause: () => Promise.resolve(),
      makeTables: async (...args) => {
        onEvent("placement table made");
        return makeTables(...args);
      },
      bindGossipPort: async () => null,
      makeClient: () => ({
        exchange: (to, own) => this.exchange(to, own),
        forget: () => Promise.reject(new Error("the simulator removes a member on each node itself")),
        close: async () => undefined,
      }),
      makePeer: ({ uuid, base_url: baseUrl }) => {
        const target = () => this.serving(baseUrl, uuid);
        const peer = new SimPeer({ uuid, baseUrl, from, caller: this, network, target });
        this.instrument("peer", peer, ["has", "get", "put", "vouch", "digests", "keysIn"]);
        return peer;
      },
    };
  }

  /** Reports events to the judges, and adds the points at which the process can be killed. */
  private observe({ metrics, blobs, antiEntropy, replicas: { localPeer, identity } }: NodeParts): void {
    const { onEvent, onMarked, watchPut } = this.options;
    metrics.countRepair = (result) => onEvent(`repair ${result}`);
    metrics.rebalanceDeletes.inc = () => onEvent("trimmed");
    metrics.quarantines.inc = () => onEvent("quarantined");
    blobs.put.receive = watchPut(blobs.put.receive.bind(blobs.put));
    this.instrument("store", localPeer, ["beginTrim", "finishTrim", "cancelTrim"]);
    this.instrument("identity", identity, ["markDraining", "markComplete"]);
    this.instrument("scrub", antiEntropy["options"].scrubPlace, ["save"]);
    const beginTrim = localPeer.beginTrim.bind(localPeer);
    localPeer.beginTrim = (key, nonce) => {
      onMarked(key);
      return beginTrim(key, nonce);
    };
  }

  /** Returns a copy of the directory's file, as a backup program makes it while the node runs. */
  copyOfDirectory(): Uint8Array | undefined {
    return this.table?.serialize();
  }

  /** The names and versions that this node lists. */
  shownFiles(bucket: string): string[] {
    const { files } = (this.table as MetadataTable).list(bucket, { limit: 1_000 });
    return files.map(({ name, id }) => `${name} ${id}`);
  }

  shownVersion(bucket: string, name: string): ObjectVersion | null {
    return this.table?.find(bucket, name) ?? null;
  }

  /** Whether another node's clock is ahead, so that the ids of new versions are, too. */
  knowsFutureVersions(): boolean {
    const greatest = this.table?.greatestId();
    return greatest != null && Number.parseInt(greatest.slice(0, 12), 16) > this.clock.wallMs() + 1_000;
  }

  stateOf(versionId: string): string | undefined {
    return this.table?.version(versionId)?.state;
  }

  private openMetadataStore(wiring: Wiring): MetadataStore {
    const { clock, random, metastore } = this.options;
    const table = openTable(":memory:", random.hex(6), metastore.load());
    this.table = table;
    metastore.onOpen(table);
    table.close = () => undefined; // `die` saves it
    let earlier: Promise<unknown> = Promise.resolve();
    const { backlogSizes = BACKLOG_SIZES } = this.settings;
    const options = { path: ":memory:", hooks: wiring.metastore, clock, random, backlogSizes, log: silentLogger() };
    return new MetadataStore(options, table, {
      call: (call) => {
        const id =
          call.name === "note" ? (call.args[0] as ObjectVersion).id : call.name === "publish" && String(call.args[0]);
        if (id && call.name === "note" && !this.rows.has(id)) this.rows.set(id, "tried");
        return this.through(`directory.${call.name}`, async () => {
          // The one thread that writes lets no call pass one that hangs.
          const turn = earlier.then(() => metastore.beforeWrite());
          earlier = turn.catch(() => undefined);
          await turn;
          const result = callAlone(table, call);
          if (!metastore.isInPlace()) throw new CaskError("STORAGE_FAILED", "the directory's file was deleted");
          if (id) this.rows.set(id, "written");
          return result;
        });
      },
      close: async () => undefined,
    });
  }

  /** Contacts the process at that URL like POST /heartbeat/, and returns whether it responded. */
  meet(url: string): Promise<boolean> {
    return this.heartbeat.meet(url).then(
      (answer) => {
        if (answer) this.cluster.noteMeeting();
        return true;
      },
      () => false, // tried again later
    );
  }

  private serving(url: string, uuid: string): NodeRun | null {
    const process = this.options.at(url);
    return process?.ready && process.uuid === uuid ? process : null;
  }

  private async exchange(to: string, own: NodeInfo): Promise<NodeInfo> {
    const { network, at } = this.options;
    const target = at(to);
    const serving = target?.ready ? target : null;
    const dead = { isAlive: () => false, whenAwake: () => undefined };
    const ends = { from: this.url, to, caller: this, target: serving ?? dead, patienceMs: 1_500 };
    return network.call(ends, async () => {
      const process = serving as NodeRun;
      try {
        return await process.heartbeat.receive(own);
      } catch (error) {
        if (!hasCode(error, "UUID_IN_USE")) throw error;
        throw new UuidConflict(error.message, process.uuid === own.uuid ? process.cluster.nodeInfo() : null);
      }
    });
  }
}

function forgetEpochs({ members: { epochs, epochFile } }: NodeParts): void {
  const nothing = { ...NO_EPOCHS, epoch: undefined, noteViewChange: () => undefined, step: async () => "idle" };
  Object.defineProperties(epochs, Object.getOwnPropertyDescriptors(nothing));
  Object.assign(epochFile, { announced: undefined, isCurrent: false });
}

function configOf({ uuid, url, neighbors, settings }: NodeOptions) {
  const variables = {
    CASK_UUID: uuid,
    CASK_BASE_URL: url,
    CASK_NEIGHBORS: neighbors.join(),
    CASK_CLUSTER_SECRET: "simulated",
    CASK_DISK_BACKEND_ROOT: ROOT,
    CASK_WRITEABLE: settings.writeable,
    CASK_REPLICATION: settings.replication,
    ...(settings.maxReplication !== undefined && { CASK_MAX_REPLICATION: settings.maxReplication }),
    CASK_WRITE_QUORUM: Math.min(settings.writeQuorum, settings.replication),
    CASK_PLACEMENT: settings.usesTable ? "table" : "ring",
    CASK_ZONE: settings.zoneOf?.(uuid) ?? "",
    CASK_STALE_READS: settings.staleReads ?? "auto",
    ...(settings.encryptionKeys && { CASK_ENCRYPTION_KEYS: settings.encryptionKeys.join(), CASK_ENCRYPT_ALL: true }),
    CASK_VNODES: 16,
    CASK_KEEP_FREE: 100_000,
    CASK_CACHE_BYTES: 0,
    CASK_HEARTBEAT_INTERVAL: 2,
    CASK_RECONCILE_INTERVAL: 10,
    CASK_AAE_INTERVAL: 0.5,
    CASK_REPAIR_GRACE: settings.repairGraceMs / 1_000,
    CASK_TRIM_GRACE: settings.trimGraceMs / 1_000,
    CASK_FILES_KEEP: `${settings.filesKeepMs}ms`,
    ...settings.variables,
  };
  const { config } = loadConfig(Object.fromEntries(Object.entries(variables).map(([name, is]) => [name, String(is)])));
  return { ...config, purgeAfterMs: 60_000, spareSeriesCount: settings.spareSeriesCount ?? 0 };
}

export function isExpected(error: unknown): boolean {
  return error instanceof CaskError;
}
