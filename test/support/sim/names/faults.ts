import { CaskError } from "../../../../src/core/errors.ts";
import type { Random } from "../../../../src/core/random.ts";
import { isGood, type KnownBlob } from "../oracle.ts";
import type { Host, SimCluster } from "../sim-cluster.ts";
import { SimDisk } from "../sim-disk.ts";
import { NO_FAULTS } from "../sim-network.ts";

const HOUR_MS = 3_600_000;
const CLOCK_ERRORS_MS = [-14 * 24, -2, 2, 48, 40 * 24].map((hours) => hours * HOUR_MS);

export interface FaultKinds {
  /** Lists of names are lost, or replaced by older copies. */
  readonly losses: boolean;
  /** Writes to a list fail or hang. */
  readonly failingLists: boolean;
  readonly wrongClocks: boolean;
}

/**
 * Faults that concern the lists of names. At any time, as many lists may be lost as an acknowledged
 * change survives: CASK_WRITE_QUORUM - 1. `calm` begins a new count, when all nodes have compared
 * their lists.
 */
export class NameFaults {
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly kinds: FaultKinds;
  /** Returns whether clients may still need a blob. */
  private readonly isNeeded: (blob: KnownBlob) => boolean;
  /** The round of faults. Timers of earlier ones do nothing. */
  private round = 0;
  private readonly lost = new Set<Host>();
  /** Continue writes that wait for a disk. */
  private readonly hanging: Array<() => void> = [];
  private readonly copies = new Map<Host, Uint8Array>();

  constructor(cluster: SimCluster, random: Random, kinds: FaultKinds, isNeeded: (blob: KnownBlob) => boolean) {
    this.cluster = cluster;
    this.random = random;
    this.kinds = kinds;
    this.isNeeded = isNeeded;
  }

  /** Starts one fault, or several that follow each other. */
  strike(): void {
    const { losses, failingLists, wrongClocks } = this.kinds;
    const faults: ReadonlyArray<readonly [number, () => void]> = [
      [3, () => this.kill()],
      [3, () => this.suspend()],
      [3, () => this.isolate(this.anyHost(), this.between(2_000, 15_000))],
      [[0, 8, 3][this.cluster.hosts.length - 3] as number, () => this.divide()],
      [2, () => this.badNetwork()],
      [losses ? 3 : 0, () => this.lose(this.anyHost())],
      [losses ? 4 : 0, () => this.loseTheOnlyOne()],
      [losses ? 4 : 0, () => this.loseAfterAbsence()],
      [failingLists ? 5 : 0, () => this.failList()],
      [wrongClocks ? 4 : 0, () => this.setClock(this.anyHost())],
      [wrongClocks ? 2 : 0, () => this.powerFailure()],
    ];
    let at = this.random.next() * faults.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, fault] of faults) {
      at -= weight;
      if (at >= 0) continue;
      fault();
      return;
    }
  }

  /** Makes copies of the lists, as a nightly backup does. */
  copyLists(): void {
    for (const host of this.cluster.hosts) {
      const copy = this.random.next() < 0.5 ? host.run?.copyOfDirectory() : undefined;
      if (copy) this.copies.set(host, copy);
    }
  }

  /** Ends all faults except wrong clocks, and starts all nodes. */
  calm(): void {
    const { cluster } = this;
    this.round++;
    cluster.network.healLinks();
    Object.assign(cluster.network.faults, { ...NO_FAULTS, versionMs: cluster.network.faults.versionMs });
    for (const host of cluster.hosts) {
      host.directoryTrouble = () => undefined;
      if (!host.run) host.startAtMs = Math.min(host.startAtMs, cluster.time.nowMs);
    }
    for (const resolve of this.hanging.splice(0)) resolve();
    cluster.say("all faults end");
  }

  /** Called when all nodes have compared their lists. */
  recovered(): void {
    this.lost.clear();
  }

  correctClocks(): void {
    for (const host of this.cluster.hosts) {
      if (Math.abs(host.wallOffsetMs) < HOUR_MS) continue;
      host.wallOffsetMs = 0;
      this.restart(host, "its clock is corrected", 500);
    }
  }

  private kill(): void {
    const host = this.anyHost();
    if (!host.run) return;
    const downMs = this.between(300, 15_000);
    if (this.random.next() < 0.5) this.cluster.powerCut(host, "at random", downMs);
    else this.cluster.kill(host, "at random", downMs);
  }

  private suspend(): void {
    for (const host of this.cluster.hosts) if (this.random.next() < 0.4) this.freeze(host, this.between(500, 12_000));
  }

  private freeze(host: Host, ms: number): void {
    this.cluster.say(`${host.uuid} is frozen for ${Math.round(ms)} ms`);
    host.run?.freeze(ms);
  }

  private isolate(host: Host, ms: number): void {
    this.cluster.count("fault: node cut off");
    this.cutOff([host], ms);
  }

  /** Cuts the network into two halves for so long that each takes the other for dead. */
  private divide(): void {
    const { hosts } = this.cluster;
    this.cluster.count("fault: network divided");
    this.cutOff(this.shuffled().slice(0, hosts.length >> 1), this.between(8_000, 25_000));
  }

  private cutOff(side: readonly Host[], ms: number): void {
    const { cluster } = this;
    const { network } = cluster;
    cluster.say(`${side.map(({ uuid }) => uuid).join(" ")}: cut off for ${Math.round(ms)} ms`);
    for (const host of side) {
      for (const other of cluster.hosts.filter((each) => !side.includes(each))) {
        network.block(host.url, other.url);
        network.block(other.url, host.url);
      }
    }
    this.later(ms, () => network.healLinks());
  }

  private badNetwork(): void {
    const { faults } = this.cluster.network;
    this.cluster.say("the network is bad");
    Object.assign(faults, { loss: this.random.next() * 0.2, slowMs: 4_000, cut: this.random.next() * 0.2 });
    this.later(this.between(3_000, 12_000), () => Object.assign(faults, { loss: 0, slowMs: 0, cut: 0 }));
  }

  /** While one node is alone, clients ask it. Then its list is lost before the others return. */
  private loseTheOnlyOne(): void {
    const host = this.anyHost();
    const ms = this.between(3_000, 10_000);
    if (!host.run?.ready || !this.mayLose(host)) return;
    if (this.random.next() < 0.5) this.isolate(host, ms + 2_000);
    else for (const other of this.cluster.hosts) if (other !== host) this.freeze(other, ms + 2_000);
    this.later(ms, () => this.lose(host));
  }

  /**
   * A node misses what happens while it is away. When it returns, another one has lost its list, and
   * those that know more are away.
   */
  private loseAfterAbsence(): void {
    const { cluster } = this;
    const [away, loser, ...others] = this.shuffled() as [Host, Host, ...Host[]];
    const ms = this.between(3_000, 12_000);
    if (!away.run || !this.mayLose(loser)) return;
    cluster.kill(away, "misses changes", ms);
    this.later(ms - 100, () => {
      for (const other of others) cluster.kill(other, "knows more than those that return", this.between(5_000, 15_000));
      this.lose(loser);
    });
  }

  private mayLose(host: Host): boolean {
    return new Set([...this.lost, host]).size <= this.cluster.settings.writeQuorum - 1;
  }

  /** Whether other disks have all blobs that clients need. */
  private mayLoseDisk(host: Host): boolean {
    const { oracle, hosts } = this.cluster;
    const isOnlyHere = (blob: KnownBlob) =>
      isGood(host.disk, blob) && !hosts.some((other) => other !== host && isGood(other.disk, blob));
    return ![...oracle.blobs.values()].some((blob) => isOnlyHere(blob) && this.isNeeded(blob));
  }

  /** Deletes the list of one node, or its whole disk, or puts an older copy of the list back. */
  private lose(host: Host): void {
    const { cluster } = this;
    if (!this.mayLose(host)) return;
    this.lost.add(host);
    const copy = this.copies.get(host);
    const downMs = this.between(200, 3_000);
    const what = this.random.next();
    if (!host.run) host.startAtMs = cluster.time.nowMs + downMs;
    if (copy && what < 0.4) {
      cluster.count("fault: old list of names");
      this.restart(host, "an older copy of its list of names is put back", downMs);
      host.disk.metastore = copy;
    } else if (what < 0.75 || !this.mayLoseDisk(host)) {
      cluster.count("fault: list of names lost");
      this.restart(host, "its list of names is lost", downMs);
      host.disk.metastore = undefined;
    } else {
      cluster.count("fault: disk replaced");
      this.restart(host, "its disk is replaced", downMs);
      host.disk = new SimDisk({ totalBytes: 2 ** 30 });
    }
    this.copies.delete(host);
  }

  private restart(host: Host, why: string, downMs: number): void {
    if (host.run) this.cluster.kill(host, why, downMs);
    else this.cluster.say(`${host.uuid}: ${why}`);
  }

  /** Some or all writes to a list fail, or wait until the disk works again. */
  private failList(): void {
    const { cluster } = this;
    const host = this.anyHost();
    const ms = this.between(2_000, 40_000);
    const untilMs = cluster.time.nowMs + ms;
    const kind = this.random.next();
    const share = this.random.next() < 0.5 ? 1 : 0.3;
    const code = this.random.next() < 0.5 ? "NO_SPACE" : "STORAGE_FAILED";
    const hangs = kind < 0.4;
    cluster.count(hangs ? "fault: list of names hangs" : "fault: list of names fails");
    cluster.say(`writes to the list of ${host.uuid} ${hangs ? "hang" : `fail with ${code}`} for ${Math.round(ms)} ms`);
    host.directoryTrouble = () => {
      if (cluster.time.nowMs >= untilMs || this.random.next() >= share) return undefined;
      if (!hangs) return Promise.reject(new CaskError(code, "the list of names: a simulated error"));
      return new Promise((resolve) => {
        this.hanging.push(resolve);
        cluster.time.at(untilMs, resolve);
      });
    };
  }

  /** Restarts a node with a wrong clock, as long as most others are right. */
  private setClock(host: Host): void {
    const { hosts } = this.cluster;
    const wrong = hosts.filter((each) => each !== host && Math.abs(each.wallOffsetMs) >= HOUR_MS);
    if (wrong.length + 1 > (hosts.length - 1) / 2) return;
    host.wallOffsetMs = this.pick(CLOCK_ERRORS_MS);
    this.cluster.count("fault: wrong clock");
    this.restart(host, `its clock is ${host.wallOffsetMs / HOUR_MS} hours ahead`, 500);
  }

  /** All nodes are down. One returns before the others, sometimes with a wrong clock. */
  private powerFailure(): void {
    const [first, ...others] = this.shuffled() as [Host, ...Host[]];
    const aloneMs = this.between(5_000, 30_000);
    this.cluster.count("fault: power failure");
    for (const host of others) this.restart(host, "power failure", aloneMs);
    this.setClock(first);
    this.restart(first, "power failure", 500);
  }

  private anyHost(): Host {
    return this.pick(this.cluster.hosts);
  }

  private shuffled(): Host[] {
    const order = new Map(this.cluster.hosts.map((host) => [host, this.random.next()]));
    return [...this.cluster.hosts].sort((a, b) => (order.get(a) as number) - (order.get(b) as number));
  }

  private pick<T>(from: readonly T[]): T {
    return from[Math.floor(this.random.next() * from.length)] as T;
  }

  private between(minMs: number, maxMs: number): number {
    return minMs + this.random.next() * (maxMs - minMs);
  }

  private later(ms: number, then: () => void): void {
    const { round } = this;
    this.cluster.time.at(this.cluster.time.nowMs + ms, () => {
      if (round === this.round) then();
    });
  }
}
