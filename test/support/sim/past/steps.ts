import { ROUND_EVERY_MS } from "../../../../src/model/metadata/replication/rounds.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import { type Backup, backUp, restore } from "./backups.ts";
import { Clients } from "./clients.ts";
import { Judge } from "./judge.ts";
import type { Machines } from "./machines.ts";
import { Operator } from "./operator.ts";
import { type Parts, rollBackAndUndo } from "./rollbacks.ts";
import { BUCKETS, DAY_MS, HOUR_MS, MINUTE_MS, type Name, Truth, type Version, YEAR_MS } from "./truth.ts";

/** After this time, gossip counts a stopped node as dead. */
const NOTICED_AFTER_MS = 4_200;

/** The things that can happen in a run. Each does nothing if it would exceed the faults that cask must survive. */
export class Steps implements Parts {
  readonly machines: Machines;
  readonly truth = new Truth();
  readonly clients: Clients;
  readonly judge: Judge;
  readonly operator: Operator;
  private backup: Backup | undefined;
  private readonly copies = new Map<Host, Uint8Array>();

  constructor(machines: Machines) {
    this.machines = machines;
    this.clients = new Clients(machines, this.truth);
    this.judge = new Judge(machines, this.truth);
    this.operator = new Operator(machines, this.truth);
  }

  private get host(): Host {
    return this.machines.pick(this.machines.running);
  }

  private get name(): Name {
    return this.machines.pick(this.truth.judged());
  }

  /** Mostly one of the last. */
  private get quietMs(): number {
    const { machines } = this;
    return machines.pick(machines.quietTimes.slice(machines.chance(0.6) ? -4 : 0));
  }

  private versionIn(buckets: readonly string[]): readonly [Name, Version] | undefined {
    const names = this.truth.judged().filter(({ bucket, isBrief }) => buckets.includes(bucket) && !isBrief);
    return this.machines.pick(
      names.flatMap((name) => name.live.filter(({ key }) => key).map((version) => [name, version] as const)),
    );
  }

  async put(name = this.name, host = this.host): Promise<void> {
    const { machines } = this;
    const laterMs = () => machines.nowMs + machines.duration(HOUR_MS, 20 * DAY_MS);
    const isLockable = name.bucket === "locked";
    await this.clients.put(host, name, {
      ...(machines.chance(0.3) && { expected: name.valueAt(machines.nowMs) ?? "absent" }),
      ...(name.isBrief && { expiresMs: laterMs() }),
      ...(isLockable && machines.chance(0.3) && { retention: { mode: "COMPLIANCE", untilMs: laterMs() } }),
      ...(isLockable && machines.chance(0.2) && { legalHold: true }),
    });
  }

  async delete(): Promise<void> {
    await this.clients.remove(this.host, this.name);
  }

  async hold(): Promise<void> {
    const found = this.versionIn(["locked"]);
    if (found) await this.clients.hold(this.host, ...found, !found[1].isHeld);
  }

  async destroy(): Promise<void> {
    const found = this.versionIn(["versioned", "locked"]);
    if (found) await this.clients.destroy(this.host, ...found);
  }

  async probe(): Promise<void> {
    await this.judge.past(this.host, this.machines.pick(BUCKETS), this.quietMs);
    await this.judge.present(this.host, this.name);
  }

  rollBack(): Promise<void> {
    return rollBackAndUndo(this, this.machines.pick(BUCKETS), this.quietMs);
  }

  skip(): Promise<void> {
    const { machines } = this;
    return machines.skip(machines.duration(machines.chance(0.3) ? DAY_MS : 2 * MINUTE_MS, 9 * DAY_MS));
  }

  work(): Promise<void> {
    const { machines } = this;
    return this.operator.work(machines.chance(0.5) ? machines.running : [this.host]);
  }

  async stop(): Promise<void> {
    const { machines } = this;
    if (machines.stopped.length >= machines.minorityCount) return;
    machines.stop([this.host]);
    machines.events.note("node stopped");
    if (machines.chance(0.5)) await machines.world.pass(NOTICED_AFTER_MS);
  }

  async start(): Promise<void> {
    const { machines } = this;
    if (machines.stopped.length === 0) return;
    machines.start([machines.pick(machines.stopped)]);
    await machines.exchange();
  }

  /** The right past is not promised if most clocks are wrong. */
  async breakClock(): Promise<void> {
    const { machines } = this;
    if (machines.wrong.length >= machines.minorityCount) return;
    const errorMs = machines.chance(0.3) ? YEAR_MS : machines.duration(2 * MINUTE_MS, YEAR_MS);
    const isAhead = machines.chance(0.6);
    await machines.setClock(this.host, isAhead ? errorMs : -errorMs);
    machines.events.note(isAhead ? "clock ahead" : "clock behind");
  }

  /** Only of nodes that run: for the others, a stopped node keeps the clock that they saw last. */
  async correctClocks(): Promise<void> {
    for (const host of this.machines.wrong) if (host.node) await this.machines.setClock(host, 0);
  }

  /** With a wrong clock and a stopped node, the clocks that respond have no majority. */
  async splitClocks(): Promise<void> {
    const { machines } = this;
    for (let count = 0; count < machines.minorityCount; count++) await this.breakClock();
    const right = machines.shuffled(machines.running.filter((host) => !machines.wrong.includes(host)));
    machines.stop(right.slice(0, machines.minorityCount - machines.stopped.length));
    await this.skip();
    if (!machines.hasQuorum) return;
    for (let count = 0; count < 3; count++) await this[machines.pick(["put", "put", "delete", "destroy"] as const)]();
    await machines.skip(machines.duration(2 * MINUTE_MS, DAY_MS));
    if (machines.chance(0.5)) await this.heal();
    for (const bucket of BUCKETS) await this.judge.past(this.host, bucket, this.quietMs);
  }

  async heal(): Promise<void> {
    await this.machines.gather();
    await this.correctClocks();
  }

  purge(): Promise<void> {
    return this.operator.purge(this.host);
  }

  /** A single node believes its clock. Its purge must not remove what is deleted after the clock is corrected. */
  async purgeAhead(): Promise<void> {
    const { machines, host } = this;
    if (machines.hosts.length > 1) return;
    await machines.setClock(host, YEAR_MS);
    await this.operator.purge(host);
    await machines.setClock(host, 0);
    machines.events.note("purge in the future");
  }

  async setBucketKeep(): Promise<void> {
    const { machines } = this;
    if (!machines.hasQuorum) return;
    await this.operator.setKeep(this.host, machines.pick(BUCKETS), machines.pick([null, 3_600, 86_400, 30 * 86_400]));
  }

  async setNodeKeep(): Promise<void> {
    const { machines } = this;
    const keepMs = machines.pick([HOUR_MS, DAY_MS, 7 * DAY_MS, 30 * DAY_MS]);
    await machines.gather();
    for (const host of machines.chance(0.6) ? [this.host] : machines.hosts) {
      machines.stop([host]);
      machines.say(`node ${host.uuid} keeps files for ${keepMs / HOUR_MS} hours`);
      host.keepMs = keepMs;
      await machines.gather();
    }
    machines.events.note("keep of a node");
  }

  async replaceDisk(): Promise<void> {
    const { machines } = this;
    if (machines.hosts.length === 1) return;
    await machines.gather();
    const { host } = this;
    machines.stop([host]);
    machines.say(`node ${host.uuid} gets a new disk`);
    host.disk = undefined;
    await machines.gather();
    machines.events.note("new disk");
  }

  async copyNode(host = this.host): Promise<void> {
    this.machines.say(`copy node ${host.uuid}`);
    this.copies.set(host, (host.node as NamesNode).table.serialize());
  }

  /** An old copy is noticed only if a node that responds has a later row from it. Returns whether all have one. */
  private async outdateCopy(host: Host): Promise<boolean> {
    const { machines } = this;
    const isRestarted = machines.chance(0.5); // later changes are in another series then
    if (isRestarted) machines.stop([host]);
    await machines.gather();
    await machines.skip(2 * MINUTE_MS);
    const writer = isRestarted || machines.chance(0.2) ? this.host : host;
    if (!(await this.clients.put(writer, this.truth.judged("plain")[0] as Name))) return false;
    // A node that only stores changes makes one of its own: soon after its start, and then once a minute.
    if (writer !== host) await machines.world.pass(ROUND_EVERY_MS + (isRestarted ? 100 : MINUTE_MS + 100));
    await machines.exchange();
    await machines.exchange();
    return true;
  }

  /** Puts an old copy of a node back. The nodes that have its last changes may be down. */
  async putBack(): Promise<void> {
    const { machines } = this;
    if (machines.hosts.length === 1) return;
    await machines.gather();
    const host = machines.pick([...this.copies.keys()]) ?? this.host;
    if (!this.copies.has(host)) await this.copyNode(host);
    if (!(await this.outdateCopy(host))) return;
    const others = machines.shuffled(machines.hosts.filter((each) => each !== host));
    const behind = others.slice(0, machines.chance(0.7) ? machines.hosts.length - host.quorum : 0);
    machines.stop(behind);
    const name = this.name;
    const held = this.versionIn(["locked"]);
    await this.put(name);
    if (held?.[0].isJudged) await this.clients.hold(this.host, ...held, true);
    machines.stop(behind.length > 0 ? machines.running : [host]);
    machines.say(`node ${host.uuid} gets its old copy`);
    host.disk = this.copies.get(host);
    machines.hasOldCopy = true;
    machines.start([host, ...behind]);
    machines.events.note(behind.length > 0 ? "old copy among nodes that are behind" : "old copy");
    if (name.isJudged) await this.judge.present(this.host, name);
    if (held?.[0].isJudged && held[1].isHeld) await this.clients.destroy(this.host, ...held);
    await machines.gather();
  }

  async backUp(): Promise<void> {
    this.backup = (await backUp(this, this.host)) ?? this.backup;
    await this.machines.skip(2 * MINUTE_MS);
  }

  async restore(): Promise<void> {
    if (!this.backup || !this.machines.hasQuorum) return;
    await this.machines.exchange();
    await restore(this, this.host, this.backup);
  }

  /** One node has forgotten a destroyed version when it returns, and the others have not. */
  async restoreForgotten(): Promise<void> {
    const { machines } = this;
    await machines.gather();
    await this.backUp();
    await this.destroy();
    await machines.skip(9 * DAY_MS);
    const host = machines.hosts[0] as Host;
    await this.operator.work([host, this.host, host]);
    if (this.backup) await restore(this, host, this.backup);
  }

  async loseAllDisks(): Promise<void> {
    const { machines, truth, backup } = this;
    if (!backup) return;
    machines.stop(machines.running);
    machines.say("all disks are lost");
    for (const host of machines.hosts) host.disk = undefined;
    for (const name of truth.names) {
      name.versions = [];
      name.rearranged(machines.moment);
    }
    truth.keepMs.clear();
    this.copies.clear();
    await this.operator.found();
    await restore(this, this.host, backup);
    machines.events.note("all disks lost");
    await this.rollBack();
  }

  /** Ends all faults. Then all nodes must agree, and know the past. */
  async finish(): Promise<void> {
    const { machines, judge } = this;
    await this.heal();
    await this.skip();
    for (let count = 0; count < 2; count++) {
      await this.operator.work(machines.hosts);
      await machines.exchange();
    }
    judge.bytes();
    judge.replicator();
    for (const name of this.truth.judged()) await judge.present(this.host, name);
    for (let count = 0; count < 3; count++)
      for (const bucket of BUCKETS) await judge.past(this.host, bucket, this.quietMs);
    await this.rollBack();
  }
}
