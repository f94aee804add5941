import { createHash } from "node:crypto";
import { CaskError, hasCode, messageOf } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { Random } from "../../../src/core/random.ts";
import { leastReplicasOf } from "../../../src/dht/cluster/membership.ts";
import type { Backend, FilledStage } from "../../../src/dht/storage/backend.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { type Detector, watchEachOther } from "./failure-detector.ts";
import { FileClients } from "./file-clients.ts";
import { chargeForMetadata } from "./metadata-space.ts";
import { NodeRun, type SimSettings } from "./node-run.ts";
import { isGood, type KnownBlob, Oracle } from "./oracle.ts";
import { SimClock, SimTime } from "./sim-clock.ts";
import { copyOn, damagesOf, pathOf } from "./sim-copies.ts";
import { SimDisk, type Verdict } from "./sim-disk.ts";
import { SimNetwork } from "./sim-network.ts";
import type { SimProcess } from "./sim-process.ts";

/** A machine, whose disk survives its processes. */
export interface Host {
  readonly uuid: string;
  readonly url: string;
  disk: SimDisk;
  run: NodeRun | null;
  /** When it is started again. Infinity if never. */
  startAtMs: number;
  /** The settings for its next start. */
  settings: SimSettings;
  /** Permanently switched off and removed from the members. */
  retired: boolean;
  /** The host whose disk it uses by mistake. */
  borrows: Host | null;
  wallOffsetMs: number;
  /** The last call to its disk, which shows what it was doing when it ended. */
  lastCall: string;
  /** It is killed after this many more disk calls. */
  callsToLive: number;
  /** It is killed after the next call with this name. Null: it is not. */
  diesAfter: string | null;
  beforeCompaction: () => void;
  /** When its list of names was replaced by an older one. */
  restoredAtMs: number;
  /** True if its disk was ever replaced. */
  wasReplaced: boolean;
  diskTrouble: (call: { name: string; path: string }) => Verdict;
  /** Called before each write to the list of names. */
  directoryTrouble: () => Promise<void> | undefined;
}

/** After trouble in the network, nodes need this time to compare their directories. */
const SETTLE_MS = 15_000;

export interface SimOptions {
  readonly seed: number;
  readonly nodes: number;
  readonly settings: SimSettings;
  /** Lets two clusters run side by side. */
  readonly time?: SimTime;
}

/**
 * A cluster of production code in one process, determined by one seed. All events are recorded and
 * hashed.
 */
export class SimCluster {
  readonly time: SimTime;
  readonly network: SimNetwork;
  readonly hosts: Host[] = [];
  readonly oracle: Oracle;
  readonly events = new Map<string, number>();
  readonly history: string[] = [];
  readonly settings: SimSettings;
  readonly files: FileClients;
  /** Blobs that an operator has deleted by their hash. */
  readonly removable = new Set<Key>();
  /** Nodes whose port for gossip is blocked. They still respond to requests. */
  readonly withoutGossip = new Set<string>();
  private readonly hash = createHash("sha1");
  private readonly random: (stream: string) => Random;
  private readonly detector: Detector;
  private readonly twins: NodeRun[] = [];
  /** Called at each point at which a process can be killed. Returns whether it was killed. */
  onPoint: (host: Host, point: string) => boolean = () => false;
  /** Called when a process has started. Clients that waited for it ask it at once. */
  onReady: (run: NodeRun) => void = (run) => this.files.getAll(run);

  constructor({ seed, nodes, settings, time = new SimTime() }: SimOptions) {
    this.time = time;
    this.settings = settings;
    this.random = (stream) => new SeededRandom(seedOf(seed, stream));
    this.network = new SimNetwork(this.time, this.random("network"));
    for (let i = 0; i < nodes; i++) this.hosts.push(this.host(i));
    this.oracle = new Oracle({
      disks: this.hosts.map((host) => ({
        name: host.uuid,
        disk: () => host.disk,
        isLeftover: (blob) => isLeftover(host, blob),
      })),
      replication: settings.replication,
      say: (line) => this.say(line),
    });
    this.files = new FileClients(this);
    this.detector = watchEachOther(this, this.random("detector"));
  }

  stream(name: string): Random {
    return this.random(name);
  }

  /** Adds one line to the history. */
  say(line: string): void {
    const text = `${(this.time.nowMs / 1000).toFixed(3)} ${line}`;
    this.history.push(text);
    this.hash.update(`${text}\n`);
  }

  count(event: string): void {
    this.events.set(event, (this.events.get(event) ?? 0) + 1);
  }

  /** The same for two runs with the same events at the same times. */
  get digest(): string {
    return this.hash.copy().digest("hex");
  }

  running(): NodeRun[] {
    return this.hosts.flatMap(({ run }) => (run?.ready ? [run] : []));
  }

  at(url: string): NodeRun | null {
    const twin = this.twins.find((each) => each.url === url && each.isAlive());
    return twin ?? this.hosts.find((host) => host.url === url)?.run ?? null;
  }

  /**
   * Returns whether all nodes have reached each other for some seconds, so that each knows every
   * change.
   */
  isConnected(): boolean {
    const clocks = this.hosts.flatMap(({ run }) => (run ? [run.clock] : []));
    return [this.network, ...clocks].every(({ troubledMs }) => this.time.nowMs - troubledMs >= SETTLE_MS);
  }

  /** Returns whether all nodes run and have reached each other for some seconds. */
  isInOrder(): boolean {
    const sinceMs = this.time.nowMs - SETTLE_MS;
    const isUp = ({ run, retired }: Host) => retired || (run?.ready === true && run.clock.startedMs < sinceMs);
    return this.hosts.every(isUp) && this.isConnected();
  }

  /**
   * Returns null if a node reaches another one. Otherwise the result is the same as long as that
   * never changed.
   */
  aloneSince(run: NodeRun): string | null {
    const others = this.hosts.filter((host) => host.run !== run);
    const isReached = (other: Host) =>
      other.run !== null &&
      !other.run.clock.isFrozen &&
      this.network.isOpen(run.url, other.url) &&
      this.network.isOpen(other.url, run.url);
    if (run.clock.isFrozen || others.some(isReached)) return null;
    const state = others.map((other) => `${other.run?.startNonce} ${other.run?.clock.isFrozen}`);
    return [this.network.linkChanges, ...state].join();
  }

  /** Whether a node knows all others that may have file names. It can't ask unknown ones. */
  knowsAll({ uuid: own, cluster }: NodeRun): boolean {
    return this.hosts.every(({ uuid, run, disk, retired }) => {
      const mayHaveNames = uuid !== own && !retired && (run || disk.metastore);
      return !mayHaveNames || cluster.member(uuid) !== undefined;
    });
  }

  hasRightClock({ uuid }: NodeRun): boolean {
    return this.hosts.some((host) => host.uuid === uuid && Math.abs(host.wallOffsetMs) < 1_000);
  }

  hasRightClocks(): boolean {
    return this.hosts.every(({ run }) => !run || this.hasRightClock(run));
  }

  /** Returns processes with another node's UUID that were not refused. */
  livingTwins(): NodeRun[] {
    return this.twins.filter((twin) => twin.isAlive() && twin.ready);
  }

  /** Advances the time, and starts machines that are due. */
  async pass(ms: number): Promise<void> {
    const end = this.time.nowMs + ms;
    while (this.time.nowMs < end) {
      this.startDue();
      this.detector.tick();
      await this.time.runUntil(Math.min(end, this.time.nowMs + 500));
    }
  }

  startDue(): void {
    for (const host of this.hosts) {
      if (!host.run && host.startAtMs <= this.time.nowMs && !host.retired) this.start(host);
    }
  }

  start(host: Host): void {
    host.startAtMs = Number.POSITIVE_INFINITY;
    host.callsToLive = Number.POSITIVE_INFINITY;
    host.diesAfter = null;
    const disk = (host.borrows ?? host).disk.start();
    if (!host.borrows) host.disk.beforeCall = (call, by) => this.beforeCall(host, call, by === disk);
    const run = this.newRun(host, host.url, disk);
    host.run = run;
    this.count("start");
    this.say(`${host.uuid} starts`);
    const ready = () => this.onReady(run);
    run.start().then(ready, (error: unknown) => {
      if (!(error instanceof CaskError))
        this.oracle.breach(`${host.uuid} cannot start: ${String((error as Error).stack)}`);
      if (!run.isAlive()) return;
      this.say(`${host.uuid} does not start: ${messageOf(error)}`);
      this.kill(host, "could not start", 5_000);
    });
  }

  /** Starts another process with the UUID of a host on another machine with an empty disk. */
  startTwin(host: Host): NodeRun {
    const disk = new SimDisk({ totalBytes: 2 ** 30 });
    const url = `${host.url}-twin${this.twins.length}`;
    const twin = this.newRun({ ...host, settings: this.settings }, url, disk.start());
    this.twins.push(twin);
    this.oracle.addDisk({ name: url, disk: () => disk });
    twin.start().catch((error: unknown) => this.say(`the twin of ${host.uuid} does not start: ${messageOf(error)}`));
    return twin;
  }

  private newRun(host: Host, url: string, disk: SimProcess): NodeRun {
    const isTwin = url !== host.url;
    const simDisk = (host.borrows ?? host).disk;
    const run: NodeRun = new NodeRun({
      watchPut: (put) => this.files.watch(put),
      metastore: {
        load: () => {
          if (isTwin) return undefined;
          simDisk.hasLostDirectory = false;
          return simDisk.metastore;
        },
        save: (image) => {
          if (!isTwin && !simDisk.hasLostDirectory) simDisk.metastore = image;
        },
        onOpen: (table) => {
          if (host.settings.chargesForMetadata) chargeForMetadata(table, simDisk);
        },
        isInPlace: () => isTwin || !simDisk.hasLostDirectory,
        beforeWrite: () => (isTwin ? undefined : host.directoryTrouble()),
      },
      uuid: host.uuid,
      url,
      neighbors: this.hosts.filter((other) => other !== host && !other.retired).map(({ url }) => url),
      settings: host.settings,
      disk,
      clock: new SimClock(this.time, host.wallOffsetMs),
      time: this.time,
      random: this.random(`${host.uuid} ${this.time.nowMs}`),
      network: this.network,
      at: (url) => this.at(url),
      watch: (backend, of) => this.watched(backend, host, of),
      onPoint: (point) => this.onPoint(host, point),
      beforeCompaction: () => host.beforeCompaction(),
      onMarked: (key) => this.oracle.noteMarked(host.uuid, key),
      onEvent: (what) => {
        this.count(what);
        if (what !== "repair whole") this.say(`${host.uuid} ${what}`);
      },
    });
    return run;
  }

  /** Ends the process. Data in the page cache survives. */
  kill(host: Host, why: string, startAfterMs: number): void {
    if (!host.run) return;
    this.say(`${host.uuid} is killed: ${why}`);
    host.run.die();
    host.run = null;
    host.startAtMs = this.time.nowMs + startAfterMs;
  }

  /** Ends the process, and may lose everything that was not synced. */
  powerCut(host: Host, why: string, startAfterMs: number): void {
    if (!host.run) return;
    this.kill(host, `power cut, ${why}`, startAfterMs);
    // A node that uses this disk by mistake is on the same machine.
    for (const guest of this.hosts)
      if (guest.borrows === host) this.kill(guest, "power cut of the machine", startAfterMs);
    host.disk = host.disk.crash(this.random(`cut ${host.uuid} ${this.time.nowMs}`));
    this.count("power cut");
  }

  /** Changes one byte of a replica. */
  rot(host: Host, key: Key): void {
    const copy = copyOn(host.disk, { key, path: pathOf(key) });
    if (copy) damagesOf(host.disk, copy)["middle"]?.();
    this.say(`${host.uuid}: ${key.slice(5, 13)} rots`);
  }

  private host(i: number): Host {
    const random = this.random(`host ${i}`);
    return {
      uuid: `n${i}`,
      url: `http://n${i}`,
      disk: new SimDisk({ totalBytes: 2 ** 30 }),
      run: null,
      startAtMs: Number.POSITIVE_INFINITY,
      settings: this.settings,
      retired: false,
      borrows: null,
      wallOffsetMs: Math.round((random.next() - 0.5) * (i === 0 && random.next() < 0.3 ? 3_600_000 : 100)),
      lastCall: "",
      callsToLive: Number.POSITIVE_INFINITY,
      diesAfter: null,
      restoredAtMs: Number.NEGATIVE_INFINITY,
      wasReplaced: false,
      beforeCompaction: () => undefined,
      diskTrouble: () => undefined,
      directoryTrouble: () => undefined,
    };
  }

  private beforeCall(host: Host, call: { name: string; path: string }, current: boolean): Verdict {
    if (!current) return undefined;
    if (--host.callsToLive < 0) {
      const between = `between ${host.lastCall} and ${call.name}`;
      this.count(`death ${between}`);
      host.callsToLive = Number.POSITIVE_INFINITY;
      const random = this.random(`death ${host.uuid} ${this.time.nowMs}`);
      const startAfterMs = 500 + random.next() * 8_000;
      // It is killed after this call, because the call itself must complete.
      const run = host.run;
      this.time.at(this.time.nowMs, () => {
        if (host.run !== run) return;
        if (random.next() < 0.6) this.powerCut(host, between, startAfterMs);
        else this.kill(host, between, startAfterMs);
      });
      return new Promise<undefined>(() => undefined);
    }
    host.lastCall = call.name;
    if (host.diesAfter === call.name) {
      host.diesAfter = null;
      host.callsToLive = 0;
    }
    return host.diskTrouble(call);
  }

  /** Reports changes of a backend to the oracle. */
  private watched(backend: Backend, host: Host, run: NodeRun): Backend {
    const { oracle } = this;
    return new Proxy(backend, {
      get: (target, name) => {
        if (name === "delete") {
          return async (key: Key, seen: never) => {
            const deleted = await run.through("disk.delete", () => target.delete(key, seen));
            if (deleted && run.isAlive()) {
              this.say(`${host.uuid} deleted ${key.slice(5, 13)}`);
              const file = this.files.blobs.get(key);
              const isGone = file && run.stateOf(file.versionId) === "gone";
              const isRemoved = isGone || file?.isPart || this.removable.has(key);
              // Another node may be trimming this blob, and has not yet learned that its file is gone.
              if (isGone) oracle.noteDestroyed(key);
              if (!isRemoved) oracle.deleted(host.uuid, key);
            }
            return deleted;
          };
        }
        if (name === "stage") {
          return async (sizeHint?: number) => this.watchedStage(await target.stage(sizeHint), host, run);
        }
        if (name === "tryStageSmall") {
          return (bytes: Uint8Array) => {
            const stage = target.tryStageSmall?.(bytes);
            return stage ? this.watchedStage(stage, host, run) : null;
          };
        }
        if (name === "quarantine") {
          return (key: Key, seen: never) => run.through("disk.quarantine", () => target.quarantine(key, seen));
        }
        const value: unknown = Reflect.get(target, name);
        return typeof value === "function" ? value.bind(target) : value;
      },
    });
  }

  /** A node that was started as read-only accepts no blobs. */
  private watchedStage<T extends FilledStage>(stage: T, host: Host, run: NodeRun): T {
    const commit = stage.commit.bind(stage);
    stage.commit = async (key: Key) => {
      const outcome = await run.through("disk.commit", () => commit(key));
      if (outcome === "stored" && run.isAlive() && !run.settings.writeable) {
        this.oracle.breach(`${host.uuid} accepted ${key} although it was started with CASK_WRITEABLE=false`);
      }
      return outcome;
    };
    return stage;
  }

  // ---- clients ----

  async upload(run: NodeRun, bytes: Buffer): Promise<void> {
    const key = keyOfBytes(bytes);
    const blob = this.oracle.uploaded(key, bytes);
    const name = key.slice(5, 13);
    const begun = this.oracle.moment();
    try {
      const upload = { chunks: inPieces(bytes), sizeBytes: bytes.length, expected: undefined };
      const result = await run.blobs.put.put({ ...upload, complete: async () => undefined });
      if (!run.isAlive()) return;
      this.say(
        `put ${name} at ${run.uuid}: ${result.copies.length} of ${result.wanted} copies (${result.copies.map((copy) => copy.node).join(" ")})`,
      );
      this.count(result.success ? "put acknowledged" : "put not acknowledged");
      if (!result.success) return;
      this.oracle.acknowledgedBy(run.uuid, blob, { begun, promised: result.needed });
      // If faults destroyed every replica before the response, which `acknowledgedBy` has checked,
      // the blob was lost before any client could rely on it.
      if (this.oracle.mayBeThere(blob)) blob.acknowledged = Math.max(blob.acknowledged, result.copies.length);
    } catch (error) {
      if (!(error instanceof CaskError)) throw error;
      this.say(`put ${name} at ${run.uuid}: ${error.code}`);
      this.count(`put ${error.code}`);
    }
  }

  /** Aborts an upload half-way. Nothing of it may remain. */
  async breakOff(run: NodeRun, bytes: Buffer): Promise<void> {
    const chunks = (async function* () {
      yield bytes.subarray(0, bytes.length >> 1);
      throw new CaskError("BAD_REQUEST", "the client went away");
    })();
    const upload = { chunks, sizeBytes: bytes.length, expected: undefined, complete: async () => undefined };
    this.count("put broken off");
    await run.blobs.put.put(upload).catch((error: unknown) => {
      if (!(error instanceof CaskError)) throw error;
    });
  }

  /**
   * Returns whether one of three known limits applies (decision 054). A node with an empty disk
   * that reaches no node which remembers the members does not know whom to ask. A node with a
   * replaced disk does not know this until it reaches a node that remembers the old one. And no
   * node knows that an unreachable node uses, or once used, a lower quorum.
   */
  private couldNotKnow(run: NodeRun, blob: KnownBlob): boolean {
    const holders = this.hosts.filter(({ uuid, disk }) => uuid !== run.uuid && isGood(disk, blob));
    const reached = this.running().filter(({ url, clock }) => {
      return !clock.isFrozen && this.network.isOpen(run.url, url) && this.network.isOpen(url, run.url);
    });
    // A process that uses another node's folder by mistake does not see its own disk.
    const isHolder = (uuid: string) => holders.some((holder) => holder.uuid === uuid && !holder.borrows);
    if (reached.some(({ uuid }) => isHolder(uuid))) return false;
    const knowsQuorum = ({ cluster }: NodeRun) =>
      holders.some(({ uuid }) => {
        const member = cluster.member(uuid);
        return !member || leastReplicasOf(member.nodeInfo) <= blob.acknowledged;
      });
    if (holders.length > 0 && ![run, ...reached].some(knowsQuorum)) return true;
    const isReplaced = this.hosts.some(({ uuid, wasReplaced }) => uuid === run.uuid && wasReplaced);
    const remembersOldDisk = ({ cluster }: NodeRun) => {
      const member = cluster.member(run.uuid);
      return member !== undefined && member.knownStore !== "" && member.knownStore !== run.store;
    };
    if (isReplaced && !run.identity.incomplete && !reached.some(remembersOldDisk)) return true;
    const unknownMembers = this.hosts.filter(({ uuid, retired }) => {
      return (
        !retired && uuid !== run.uuid && ![run, ...reached].some(({ cluster }) => cluster.member(uuid) !== undefined)
      );
    });
    if (unknownMembers.some((node) => holders.includes(node))) return true;
    // If it had known these nodes, it would have counted them as silent or unknown, and together
    // they may have had all replicas.
    const isSilent = ({ uuid }: Host) => {
      const answering = reached.find((each) => each.uuid === uuid);
      return uuid !== run.uuid && (!answering || answering.identity.incomplete);
    };
    const silent = this.hosts.filter((host) => run.cluster.member(host.uuid) !== undefined && isSilent(host));
    return unknownMembers.length > 0 && unknownMembers.length + silent.length >= this.settings.replication;
  }

  /** Fetches a blob, checks the response, and returns whether the bytes arrived. */
  async download(run: NodeRun, key: Key): Promise<boolean> {
    const blob = this.oracle.blobs.get(key);
    const acknowledged = (blob?.acknowledged ?? 0) > 0;
    const name = key.slice(5, 13);
    // at the start, or when the response arrives
    const excused = blob !== undefined && this.couldNotKnow(run, blob);
    try {
      const opened = await run.blobs.get.open(key);
      const parts: Uint8Array[] = [];
      if (opened.kind === "whole") parts.push(opened.bytes);
      else for await (const chunk of opened.chunks) parts.push(Buffer.from(chunk));
      if (!blob || !Buffer.concat(parts).equals(blob.bytes)) {
        this.oracle.breach(`${run.uuid} returned wrong bytes for ${key}`);
      }
      this.count("get answered");
      return true;
    } catch (error) {
      if (!(error instanceof CaskError)) throw error;
      this.count(`get ${error.code}`);
      this.say(`get ${name} at ${run.uuid}: ${error.code}`);
      if (blob && acknowledged && hasCode(error, "NOT_FOUND") && !excused && !this.couldNotKnow(run, blob)) {
        this.oracle.breach(`${run.uuid} returned 404 for ${key}, which was acknowledged`);
      }
      return false;
    }
  }
}

/**
 * Returns whether the running process does not know this record, because its upload or its deletion
 * failed.
 */
export function isLeftover({ run, disk, borrows }: Host, blob: KnownBlob): boolean {
  return run?.ready === true && !borrows && copyOn(disk, blob)?.isRecord === true && !run.known.has(blob.key);
}

async function* inPieces(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 65_536) yield bytes.subarray(at, at + 65_536);
}

function seedOf(seed: number, stream: string): number {
  return createHash("sha1").update(`${seed} ${stream}`).digest().readUInt32BE(0);
}
