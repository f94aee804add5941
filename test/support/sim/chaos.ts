import type { Key } from "../../../src/core/key.ts";
import type { Random } from "../../../src/core/random.ts";
import { PARTITIONS_COUNT } from "../../../src/dht/placement/table.ts";
import { ROOT } from "./node-run.ts";
import { isGood, type KnownBlob } from "./oracle.ts";
import type { Host, SimCluster } from "./sim-cluster.ts";
import { type CopyAt, copyOn, damagesOf, SEGMENT_HEADER_BYTES, SEGMENTS, segmentsOn } from "./sim-copies.ts";
import { SimDisk } from "./sim-disk.ts";
import { simError } from "./sim-errors.ts";
import { NO_FAULTS } from "./sim-network.ts";

/** Calls that are rare, and during which the end of a process matters. */
const SELDOM_CALLS = ["unlink", "rename", "sync", "datasync", "truncate", "mkdir"];

/** Nodes whose clocks differ by more than that are corrected at the end. */
export const CLOCK_OFFSET_MAX_MS = 20_000;

/** After a stop of at most this time, a node does not reach the other replicas for as long again. */
const HIDDEN_MS = 16_000;

const FOLDER_SEEN = "an operator sees that its folder was deleted";

/** How often each fault strikes, by the name of its method. */
export const FAULT_WEIGHTS = {
  kill: 5,
  powerCut: 5,
  dieSoon: 8,
  wipe: 3,
  freeze: 4,
  partition: 5,
  oneWay: 3,
  badNetwork: 5,
  diskErrors: 4,
  diskFull: 2,
  diskHangs: 2,
  rot: 8,
  rotBeforeCompaction: 1,
  segmentGone: 2,
  segmentHeader: 1,
  drain: 2,
  wrongSettings: 2,
  leave: 2,
  readOnly: 2,
  otherPlacement: 3,
  nonsenseTables: 2,
  twin: 2,
  sharedRoot: 2,
  oldDirectory: 3,
} as const;

export type FaultName = keyof typeof FAULT_WEIGHTS;

/**
 * Causes all kinds of faults while clients store and fetch blobs. The seed determines which, when
 * and where.
 */
export class Chaos {
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly favored: FaultName | undefined;
  private drained: Host | null = null;
  private healed = false;

  /** Half of all strikes are the `favored` fault. */
  constructor(cluster: SimCluster, favored?: FaultName) {
    this.cluster = cluster;
    this.favored = favored;
    this.random = cluster.stream("chaos");
  }

  /** Starts or ends one fault. */
  strike(): void {
    const { favored } = this;
    const faults = Object.entries(FAULT_WEIGHTS) as [FaultName, number][];
    const totalWeight = faults.reduce((sum, [, weight]) => sum + weight, 0);
    if (favored) faults.push([favored, totalWeight]);
    let at = this.random.next() * (favored ? 2 * totalWeight : totalWeight);
    for (const [name, weight] of faults) {
      at -= weight;
      if (at >= 0) continue;
      this[name]();
      return;
    }
  }

  /** Ends all faults: repairs links, disks and settings, and starts machines that are off. */
  heal(): void {
    const { cluster } = this;
    this.healed = true;
    cluster.network.healLinks();
    Object.assign(cluster.network.faults, NO_FAULTS);
    for (const twin of cluster.livingTwins()) twin.die();
    for (const host of cluster.hosts) {
      host.diskTrouble = () => undefined;
      host.callsToLive = Number.POSITIVE_INFINITY;
      host.diesAfter = null;
      host.disk.freeBytes = 2 ** 29;
      if (host.retired) continue;
      if (host.settings !== cluster.settings || host.borrows) {
        host.borrows = null;
        host.settings = cluster.settings;
        cluster.kill(host, "restart with the right settings", 0);
      }
      if (host.disk.hasLostDirectory) cluster.kill(host, FOLDER_SEEN, 0);
      if (Math.abs(host.wallOffsetMs) > CLOCK_OFFSET_MAX_MS) {
        host.wallOffsetMs = 0;
        cluster.kill(host, "its clock is corrected", 0);
      }
      // Also a process that ended because another one had its UUID.
      if (host.run && !host.run.isAlive()) host.run = null;
      if (!host.run) host.startAtMs = cluster.time.nowMs;
    }
    cluster.say("everything is healed");
  }

  private pick<T>(from: readonly T[]): T | undefined {
    return from[Math.floor(this.random.next() * from.length)];
  }

  private running(): Host | undefined {
    return this.pick(this.cluster.hosts.filter((host) => host.run?.ready));
  }

  private downMs(): number {
    // Usually the time of a restart, sometimes longer than CASK_REPAIR_GRACE.
    return this.random.next() < 0.25 ? 60_000 + this.random.next() * 60_000 : 500 + this.random.next() * 15_000;
  }

  private kill(): void {
    const host = this.running();
    if (!host) return;
    this.cluster.count("fault: killed");
    this.cluster.kill(host, "at random", this.downMs());
  }

  private powerCut(): void {
    const host = this.running();
    if (!host) return;
    this.cluster.powerCut(host, "at random", this.downMs());
  }

  /** Kills the process between two steps of its current operation. */
  private dieSoon(): void {
    const host = this.running();
    if (!host) return;
    if (this.random.next() < 0.7) host.callsToLive = Math.floor(this.random.next() ** 2 * 400);
    else host.diesAfter = this.pick(SELDOM_CALLS) ?? null;
  }

  private wipe(): void {
    const { cluster } = this;
    const host = this.pick(cluster.hosts.filter((each) => !each.retired));
    if (!host || cluster.hosts.some(({ borrows }) => borrows === host)) return;
    const lost = [...cluster.oracle.blobs.values()].filter((blob) => isGood(host.disk, blob)).map(({ key }) => key);
    if (!cluster.oracle.survives(host.uuid, lost) || !this.isRemembered(host)) return;
    for (const key of lost) cluster.oracle.noteDestroyed(key);
    host.wasReplaced = true;
    if (host.run?.ready && !host.disk.hasLostDirectory && this.random.next() < 0.4) {
      this.deleteFolder(host);
      return;
    }
    cluster.count("fault: wiped");
    cluster.say(`the disk of ${host.uuid} is replaced`);
    cluster.kill(host, "its disk is replaced", this.downMs());
    host.disk = new SimDisk({ totalBytes: 2 ** 30 });
    if (host.startAtMs === Number.POSITIVE_INFINITY) host.startAtMs = cluster.time.nowMs + this.downMs();
    this.hideOtherReplicas(host, lost);
  }

  /**
   * After its next start, the node can't reach the others that have a blob which it has just lost,
   * while clients ask it for this blob.
   */
  private hideOtherReplicas(host: Host, lost: readonly Key[]): void {
    const { network, oracle, hosts, time } = this.cluster;
    const downMs = host.startAtMs - time.nowMs;
    const blob = this.pick(lost.flatMap((key) => oracle.blobs.get(key) ?? []).filter((each) => each.acknowledged > 0));
    if (!blob || downMs > HIDDEN_MS || this.random.next() < 0.5) return;
    this.cluster.count("fault: other replicas hidden");
    this.cluster.say(`${host.uuid} does not reach the replicas of ${blob.key.slice(5, 13)}`);
    for (const other of hosts.filter((each) => each !== host && isGood(each.disk, blob))) {
      network.block(host.url, other.url);
      network.block(other.url, host.url);
    }
    for (let atMs = 0; atMs < HIDDEN_MS; atMs += 500) {
      this.later(downMs + atMs, () => {
        if (host.run?.ready) void this.cluster.download(host.run, blob.key);
      });
    }
    this.later(downMs + HIDDEN_MS, () => network.healLinks());
  }

  /** An operator's mistake. The process goes on with the files that it has open. */
  private deleteFolder(host: Host): void {
    const { cluster } = this;
    const { run, disk } = host;
    cluster.count("fault: folder deleted");
    cluster.say(`the data folder of ${host.uuid} is deleted`);
    disk.rename(ROOT, `/deleted at ${cluster.time.nowMs}`);
    disk.find("/", "open").sync();
    disk.metastore = undefined;
    disk.hasLostDirectory = true;
    this.later(this.random.next() * 15_000, () => {
      if (host.run === run) cluster.kill(host, FOLDER_SEEN, this.downMs());
    });
  }

  /**
   * Returns whether another running node knows the members. With the last such disk, the cluster
   * would not know which nodes to ask (decision 054).
   */
  private isRemembered(except: Host): boolean {
    return this.cluster.hosts.some(
      ({ run }) => run?.ready && run !== except.run && !run.identity.incomplete && run.cluster.members().length >= 2,
    );
  }

  private freeze(): void {
    const host = this.running();
    if (!host?.run) return;
    this.cluster.count("fault: frozen");
    const ms = 500 + this.random.next() ** 2 * 25_000;
    this.cluster.say(`${host.uuid} is frozen for ${Math.round(ms)} ms`);
    host.run.freeze(ms);
  }

  private partition(): void {
    const { cluster } = this;
    cluster.count("fault: partition");
    const side = new Set(cluster.hosts.filter(() => this.random.next() < 0.5).map(({ url }) => url));
    cluster.say(`partition: ${[...side].join(" ")} | the others`);
    for (const a of cluster.hosts) {
      for (const b of cluster.hosts) {
        if (side.has(a.url) !== side.has(b.url)) cluster.network.block(a.url, b.url);
      }
    }
    this.later(3_000 + this.random.next() * 40_000, () => cluster.network.healLinks());
  }

  private oneWay(): void {
    const { cluster } = this;
    const a = this.pick(cluster.hosts);
    const b = this.pick(cluster.hosts);
    if (!a || !b || a === b) return;
    cluster.count("fault: one-way link");
    cluster.say(`nothing passes from ${a.uuid} to ${b.uuid}`);
    cluster.network.block(a.url, b.url);
    this.later(3_000 + this.random.next() * 30_000, () => cluster.network.healLinks());
  }

  private badNetwork(): void {
    const { network, say } = { network: this.cluster.network, say: (line: string) => this.cluster.say(line) };
    this.cluster.count("fault: bad network");
    Object.assign(network.faults, {
      loss: this.random.next() * 0.2,
      duplication: this.random.next() * 0.1,
      slowMs: this.random.next() < 0.5 ? 4_000 : 0,
      cut: this.random.next() * 0.1,
      flip: this.random.next() * 0.05,
    });
    say("the network is bad");
    this.later(5_000 + this.random.next() * 20_000, () => Object.assign(network.faults, NO_FAULTS));
  }

  private diskErrors(): void {
    const host = this.pick(this.cluster.hosts);
    if (!host) return;
    this.cluster.count("fault: disk errors");
    this.cluster.say(`the disk of ${host.uuid} has errors`);
    const share = this.random.next() < 0.5 ? 0.02 : 0.3;
    host.diskTrouble = (call) => {
      if (this.random.next() >= share || call.name === "close") return undefined;
      this.cluster.count(`EIO at ${call.name}`);
      return simError("EIO", call.name, call.path);
    };
    this.later(2_000 + this.random.next() * 15_000, () => this.mend(host));
  }

  private diskFull(): void {
    const host = this.pick(this.cluster.hosts);
    if (!host) return;
    this.cluster.count("fault: disk full");
    this.cluster.say(`the disk of ${host.uuid} is full`);
    host.disk.freeBytes = Math.floor(this.random.next() * 120_000);
    this.later(10_000 + this.random.next() * 30_000, () => {
      host.disk.freeBytes = 2 ** 29;
    });
  }

  private diskHangs(): void {
    const host = this.running();
    if (!host) return;
    this.cluster.count("fault: disk hangs");
    this.cluster.say(`the disk of ${host.uuid} hangs`);
    const until = this.cluster.time.nowMs + 1_000 + this.random.next() * 12_000;
    host.diskTrouble = () => new Promise<undefined>((resolve) => this.cluster.time.at(until, () => resolve(undefined)));
    this.later(until - this.cluster.time.nowMs, () => this.mend(host));
  }

  private mend(host: Host): void {
    host.diskTrouble = () => undefined;
  }

  /** Damages one replica, or two of one blob. */
  private rot(): void {
    const blob = this.pick([...this.cluster.oracle.blobs.values()]);
    if (!blob) return;
    const times = this.random.next() < 0.3 ? 2 : 1;
    for (let i = 0; i < times; i++) this.rotOne(blob);
  }

  private rotOne(blob: KnownBlob): void {
    const { cluster } = this;
    const { oracle } = cluster;
    const host = this.pick(cluster.hosts.filter((each) => isGood(each.disk, blob)));
    if (!host || !oracle.survives(host.uuid, [blob.key])) return;
    const kinds = damagesOf(host.disk, copyOn(host.disk, blob) as CopyAt);
    const kind = this.pick(Object.keys(kinds)) as string;
    oracle.noteDestroyed(blob.key);
    kinds[kind]?.();
    cluster.count(`fault: rot, ${kind}`);
    cluster.say(`${host.uuid}: ${blob.key.slice(5, 13)} rots: ${kind}`);
    // Sometimes a client uploads the blob again before any node has read the replica.
    const run = this.running()?.run;
    if (run && this.random.next() < 0.4) void cluster.upload(run, blob.bytes);
  }

  /**
   * Damages a replica in a half-empty segment just before its compaction. This happens mostly after
   * the faults, when over-replicated blobs are trimmed.
   */
  private rotBeforeCompaction(): void {
    const host = this.running();
    if (!host) return;
    const { cluster } = this;
    host.beforeCompaction = () => {
      const blob = inHalfEmptySegment(host.disk, [...cluster.oracle.blobs.values()]);
      if (!blob || !cluster.oracle.survives(host.uuid, [blob.key], 2)) return;
      host.beforeCompaction = () => undefined;
      cluster.oracle.noteDestroyed(blob.key);
      damagesOf(host.disk, copyOn(host.disk, blob) as CopyAt)["first byte"]?.();
      cluster.count("fault: rot before a compaction");
      cluster.say(`${host.uuid}: ${blob.key.slice(5, 13)} rots before a compaction`);
    };
  }

  /** Deletes a segment while its node is down. */
  private segmentGone(): void {
    const { cluster } = this;
    const { oracle } = cluster;
    const host = this.pick(cluster.hosts.filter((each) => !each.retired && segmentsOn(each.disk).length > 0));
    const [name] = this.pick(host ? segmentsOn(host.disk) : []) ?? [];
    if (!host || name === undefined || cluster.hosts.some(({ borrows }) => borrows === host)) return;
    const path = `${SEGMENTS}/${name}`;
    const lost = [...oracle.blobs.values()].filter(
      (blob) => isGood(host.disk, blob) && copyOn(host.disk, blob)?.path === path,
    );
    const keys = lost.map(({ key }) => key);
    if (!oracle.survives(host.uuid, keys)) return;
    cluster.count("fault: segment gone");
    cluster.say(`${host.uuid} loses ${name}, with ${keys.length} copies`);
    cluster.kill(host, "one of its segments vanishes", this.downMs());
    for (const key of keys) oracle.noteDestroyed(key);
    host.disk.remove(path);
    host.disk.mayHaveLostDeletions = true;
    this.hideOtherReplicas(host, keys);
  }

  /** Flips bits in the header of a segment, in one place or in both. */
  private segmentHeader(): void {
    const { cluster } = this;
    const { oracle } = cluster;
    const isWhole = this.random.next() < 0.3;
    // Blobs that are then written to the newest segment are lost with it until this is noticed,
    // which is not a defect.
    const rotting = (host: Host) => (isWhole ? segmentsOn(host.disk).slice(0, -1) : segmentsOn(host.disk));
    const host = this.pick(cluster.hosts.filter((each) => rotting(each).length > 0));
    const [name, file] = this.pick(host ? rotting(host) : []) ?? [];
    if (!host || !file || file.size < SEGMENT_HEADER_BYTES) return;
    const path = `${SEGMENTS}/${name}`;
    const keys = [...oracle.blobs.values()]
      .filter((blob) => copyOn(host.disk, blob)?.path === path)
      .map(({ key }) => key);
    if (isWhole && !oracle.survives(host.uuid, keys)) return;
    if (isWhole) for (const key of keys) oracle.noteDestroyed(key);
    const zeros = Buffer.alloc(isWhole ? SEGMENT_HEADER_BYTES : SEGMENT_HEADER_BYTES / 2);
    file.damage(isWhole ? 0 : (this.pick([0, SEGMENT_HEADER_BYTES / 2]) as number), zeros);
    cluster.count(`fault: rot, ${isWhole ? "header" : "half the header"} of a segment`);
    cluster.say(`${host.uuid}: the header of ${name} rots`);
  }

  private drain(): void {
    const host = this.running();
    if (host && !this.drained) this.beginDrain(host);
  }

  private beginDrain(host: Host): void {
    this.drained = host;
    this.cluster.say(`${host.uuid} is asked to drain`);
    host.run?.antiEntropy.drain.begin().then(
      () => this.cluster.count("fault: drain"),
      () => {
        this.drained = null;
      },
    );
  }

  /** Drains the first suitable node. */
  drainNow(): void {
    const host = this.cluster.hosts.find(({ run }) => run?.ready);
    if (host?.run && !this.drained) this.beginDrain(host);
  }

  /** Switches a drained node off permanently, together with its disk. */
  retireDrained(): void {
    const { drained: host, cluster } = this;
    if (!host || host.retired || host.run?.antiEntropy?.drain.status().state !== "done") return;
    if (cluster.hosts.some(({ borrows }) => borrows === host)) return;
    host.retired = true;
    cluster.count("drained");
    cluster.kill(host, "drained, switched off for good", Number.POSITIVE_INFINITY);
    for (const blob of cluster.oracle.blobs.values())
      if (isGood(host.disk, blob)) cluster.oracle.noteDestroyed(blob.key);
    host.disk = new SimDisk();
    cluster.oracle.nothingLost();
  }

  /** Removes the node from the members, like an operator. */
  async forgetRetired(): Promise<void> {
    for (const host of this.cluster.hosts.filter(({ retired }) => retired)) {
      for (const run of this.cluster.running()) {
        const member = run.cluster.member(host.uuid);
        if (member && member.state !== "alive" && member.state !== "suspect") await run.cluster.forget(host.uuid);
      }
    }
  }

  /** Restarts a node with other replication settings, like an operator by mistake. */
  private wrongSettings(): void {
    const host = this.running();
    if (!host || host.settings !== this.cluster.settings) return;
    this.cluster.count("fault: other settings");
    host.settings = { ...this.cluster.settings, replication: 1, maxReplication: 1, writeQuorum: 1 };
    this.cluster.kill(host, "restart with other settings", 500);
    this.later(30_000 + this.random.next() * 40_000, () => {
      host.settings = this.cluster.settings;
      this.cluster.kill(host, "restart with the right settings", 500);
    });
  }

  /** Restarts a node with the other CASK_PLACEMENT. */
  private otherPlacement(): void {
    const host = this.running();
    if (!host || host.settings !== this.cluster.settings) return;
    this.cluster.count("fault: other placement");
    host.settings = { ...this.cluster.settings, usesTable: !this.cluster.settings.usesTable };
    this.cluster.kill(host, "restart with the other placement", 500);
    this.later(20_000 + this.random.next() * 60_000, () => {
      host.settings = this.cluster.settings;
      this.cluster.kill(host, "restart with the right placement", 500);
    });
  }

  /**
   * Gives nodes tables without sense, which differ from node to node. Some count as made for the
   * current members, so that nobody replaces them.
   */
  private nonsenseTables(): void {
    const { hosts, settings } = this.cluster;
    const uuids = [...hosts.map(({ uuid }) => uuid), ...(this.random.next() < 0.3 ? ["nobody"] : [])];
    const nodes = uuids.map((uuid) => ({ uuid, points: 16, zone: settings.zoneOf?.(uuid) }));
    for (const { placements, uuid } of this.cluster.running()) {
      if (!placements.usesTable || this.random.next() < 0.3) continue;
      this.cluster.count("fault: nonsense table");
      this.cluster.say(`${uuid} gets a placement table without sense`);
      const partitions = Array.from({ length: PARTITIONS_COUNT }, () =>
        [...nodes.keys()].filter(() => this.random.next() < 0.5).sort(() => this.random.next() - 0.5),
      );
      const version = (placements.table?.version ?? 0) + Math.floor(this.random.next() * 3);
      void placements.adopt({ version, copies: 3, nodes, partitions }).catch(() => undefined); // the disk may fail
    }
  }

  /** Restarts a node with CASK_WRITEABLE=false. */
  private readOnly(): void {
    const host = this.running();
    if (!host || host.settings !== this.cluster.settings) return;
    this.cluster.count("fault: read-only");
    host.settings = { ...this.cluster.settings, writeable: false };
    this.cluster.kill(host, "restart, read-only", 500);
    this.later(20_000 + this.random.next() * 30_000, () => {
      host.settings = this.cluster.settings;
      this.cluster.kill(host, "restart, writeable", 500);
    });
  }

  /**
   * Starts a process with a copy of a node's settings, including the UUID, on another machine with
   * an empty disk.
   */
  private twin(): void {
    const { cluster } = this;
    const host = this.running();
    if (!host) return;
    cluster.count("fault: UUID twice");
    cluster.say(`a second process has the UUID ${host.uuid}`);
    const twin = cluster.startTwin(host);
    this.later(60_000, () => twin.isAlive() && twin.die());
  }

  /** Starts two nodes with the same data folder. */
  private sharedRoot(): void {
    const { cluster } = this;
    const host = this.running();
    const owner = this.running();
    if (!host || !owner || host === owner || cluster.hosts.some(({ borrows }) => borrows)) return;
    cluster.count("fault: one root for two");
    cluster.kill(host, `restart on the root of ${owner.uuid}`, 500);
    host.borrows = owner;
    const giveBack = () => {
      host.borrows = null;
      if (host.run) cluster.kill(host, "restart on its own root", 500);
    };
    this.later(30_000, giveBack);
  }

  /** Restores the list of names from a backup, or makes one. */
  private oldDirectory(): void {
    const { cluster } = this;
    const host = this.running();
    if (!host || host.borrows) return;
    const { disk } = host;
    if (!disk.directoryBackup) {
      cluster.kill(host, "its directory is saved", 500);
      disk.directoryBackup = disk.metastore;
      return;
    }
    cluster.count("fault: old directory");
    cluster.kill(host, "its directory is restored from a backup", 500);
    disk.metastore = disk.directoryBackup;
    disk.directoryBackup = undefined;
    host.restoredAtMs = cluster.time.nowMs;
  }

  /** Sends SIGTERM: the node completes its work and notifies the others. */
  private leave(): void {
    const host = this.running();
    const run = host?.run;
    if (!host || !run) return;
    this.cluster.count("fault: stopped by SIGTERM");
    this.cluster.say(`${host.uuid} stops`);
    const downMs = this.downMs();
    const ended = () => {
      if (host.run === run) this.cluster.kill(host, "has stopped", downMs);
    };
    run.stop().then(ended, ended);
    this.later(10_000, ended);
  }

  private later(ms: number, then: () => void): void {
    this.cluster.time.at(this.cluster.time.nowMs + ms, () => {
      if (!this.healed) then();
    });
  }
}

/** Returns an intact replica in the segment that is compacted next, or null. */
function inHalfEmptySegment(disk: SimDisk, blobs: readonly KnownBlob[]): KnownBlob | null {
  const copies = blobs.flatMap((blob) => {
    const copy = copyOn(disk, blob);
    return copy?.isRecord && copy.sizeBytes > 0 && isGood(disk, blob) ? [{ blob, copy }] : [];
  });
  for (const [, file] of segmentsOn(disk).slice(0, -1)) {
    const here = copies.filter(({ copy }) => copy.file === file);
    if (here[0] && here.reduce((sum, { copy }) => sum + copy.sizeBytes, 0) < 0.4 * file.size) return here[0].blob;
  }
  return null;
}
