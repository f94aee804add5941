import { CaskError } from "../../../../src/core/errors.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import { type Host, World } from "../protocol/world.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import { Events } from "./events.ts";
import { Breach, DAY_MS, type Moment } from "./truth.ts";

/** Nodes and their quorum. */
const CONFIGS = [
  [3, 2],
  [3, 2],
  [3, 3],
  [3, 2],
  [5, 3],
  [3, 2],
  [1, 1],
] as const;

const ANSWER_WITHIN_MS = 60_000;

/** The machines of one run, and the true time. One request runs at a time. */
export class Machines {
  readonly world: World;
  readonly events = new Events();
  /** The middle of each skip: no name changed near these times. */
  readonly quietTimes: number[] = [];
  /** True until the next `gather`. Such a node may become incomplete and complete again within one request. */
  hasOldCopy = false;
  private skippedMs = 0;

  constructor(seed: number) {
    const [nodes, quorum] = CONFIGS[seed % CONFIGS.length] as (typeof CONFIGS)[number];
    this.world = new World({ seed, nodes, quorum, keepMs: 7 * DAY_MS, purgeAfterMs: DAY_MS });
    this.say(`${nodes} nodes, quorum ${quorum}`);
  }

  get nowMs(): number {
    return Math.floor(WALL_START_MS + this.skippedMs + this.world.time.nowMs);
  }

  get moment(): Moment {
    return { atMs: this.nowMs, isBlurred: this.wrong.length > 0 };
  }

  get hosts(): readonly Host[] {
    return this.world.hosts;
  }

  get running(): Host[] {
    return this.hosts.filter(({ node }) => node);
  }

  get stopped(): Host[] {
    return this.hosts.filter(({ node }) => !node);
  }

  get wrong(): Host[] {
    return this.hosts.filter(({ wallErrorMs }) => wallErrorMs !== this.skippedMs);
  }

  get longestKeepMs(): number {
    return Math.max(...this.hosts.map(({ keepMs }) => keepMs));
  }

  get minorityCount(): number {
    return Math.floor((this.hosts.length - 1) / 2);
  }

  get hasQuorum(): boolean {
    return (
      this.running.filter(({ node }) => node?.replicator.provides("completeCopy")).length >= this.world.options.quorum
    );
  }

  chance(share: number): boolean {
    return this.world.random.next() < share;
  }

  pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.world.random.next() * list.length)] as T;
  }

  shuffled<T>(list: readonly T[]): T[] {
    const keyed = list.map((item) => ({ item, key: this.world.random.next() }));
    return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
  }

  /** Each order of magnitude is as likely as the others. */
  duration(leastMs: number, greatestMs: number): number {
    return Math.round(Math.exp(this.world.between(Math.log(leastMs), Math.log(greatestMs))));
  }

  say(text: string): void {
    this.world.log.push(`${timeOf(this.nowMs)} ${text}`);
  }

  /** Runs a request on a node until it is answered. */
  async ask<T>({ node, uuid }: Host, request: (node: NamesNode) => Promise<T>): Promise<T | CaskError> {
    if (!node) throw new Error(`node ${uuid} does not run`);
    let settled: PromiseSettledResult<T> | undefined;
    node.process.timer(0, async () => {
      [settled] = await Promise.allSettled([(async () => request(node))()]);
    });
    for (let ms = 4; !settled; ms *= 1.5) {
      if (ms > ANSWER_WITHIN_MS) throw new Breach(`node ${uuid} does not answer`);
      await this.world.pass(ms);
    }
    if (settled.status === "fulfilled") return settled.value;
    if (settled.reason instanceof CaskError) return settled.reason;
    throw settled.reason;
  }

  /** Lets all running nodes fetch from each other, by which they also compare their clocks. */
  async exchange(): Promise<void> {
    const nodes = this.running.map(({ node }) => node as NamesNode);
    await this.ask(this.running[0] as Host, () => Promise.all(nodes.map(({ replicator }) => replicator.pull("all"))));
  }

  /** Moves the true time and all wall clocks. Timers don't notice it, so a week costs as little as a minute. */
  async skip(ms: number): Promise<void> {
    this.quietTimes.push(this.nowMs + Math.round(ms / 2));
    this.skippedMs += ms;
    for (const host of this.hosts) host.wallErrorMs += ms;
    await this.exchange();
  }

  async setClock(host: Host, errorMs: number): Promise<void> {
    this.say(`the clock of ${host.uuid} is off by ${(errorMs / DAY_MS).toFixed(3)} days`);
    host.wallErrorMs = this.skippedMs + errorMs;
    await this.exchange();
    await this.exchange();
  }

  stop(hosts: readonly Host[]): void {
    for (const host of hosts) {
      this.say(`stop ${host.uuid}`);
      this.world.stop(host);
    }
  }

  start(hosts: readonly Host[]): void {
    for (const host of hosts) {
      this.say(`start ${host.uuid}`);
      this.world.start(host);
    }
  }

  /** Starts all nodes, and waits until their lists are complete. */
  async gather(): Promise<void> {
    this.start(this.stopped);
    await this.exchange();
    for (let ms = 50; !this.hosts.every(({ node }) => node?.replicator.provides("completeCopy")); ms *= 1.5) {
      if (ms > ANSWER_WITHIN_MS) throw new Breach("a list does not become complete");
      await this.world.pass(ms);
    }
    this.hasOldCopy = false;
    await this.exchange();
  }
}

/** Days since the start, and the time of day. */
export function timeOf(ms: number): string {
  const sinceMs = ms - WALL_START_MS;
  const days = Math.floor(sinceMs / DAY_MS);
  return `${days}d${new Date(sinceMs - days * DAY_MS).toISOString().slice(11, 23)}`;
}
