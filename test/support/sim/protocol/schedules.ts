import { divergenceIn } from "./backlog-judge.ts";
import { type Host, type Request, type Sent, World } from "./world.ts";

/** Nodes and their quorum. */
const CONFIGS = [
  [3, 2],
  [3, 2],
  [5, 3],
  [3, 3],
  [3, 1],
  [5, 2],
  [2, 2],
  [2, 1],
  [3, 2],
  [4, 3],
  [1, 1],
] as const;

const RUN_MS = 12_000;

/** After so many requests without an answer, clients use another name. The judge would take too long. */
const OPEN_MAX_COUNT = 7;

export const FAULTS = ["crash", "pause", "isolate", "divide", "cut", "unreachable", "full", "clock", "wipe"] as const;
const CHANGES = ["join", "remove", "quorum"] as const;
type Fault = (typeof FAULTS)[number] | (typeof CHANGES)[number];

const MIXES = [
  "get get list put delete create replace erase",
  "get create create replace erase delete",
  "get get get put delete",
];

export interface Outcome {
  readonly problem: string | null;
  readonly log: readonly string[];
  /** Requests under faults, and how many of them were answered. */
  readonly sentCount: number;
  readonly answeredCount: number;
  readonly locks: Locks;
  readonly backlogs: World["backlogs"];
  readonly recalledLeaseCount: number;
}

/** What a run proves about locks. Without both, its judge may have passed on nothing. */
export interface Locks {
  /** Versions whose lock was acknowledged. */
  lockedCount: number;
  /** Requests to destroy one of these that were refused. */
  refusedCount: number;
}

/** Twelve seconds of requests and faults. Then all faults end, and every node must answer again. */
export async function runSchedule(seed: number, Kind = Schedule): Promise<Outcome> {
  const [nodes, quorum] = CONFIGS[seed % CONFIGS.length] as (typeof CONFIGS)[number];
  const removeEveryMs = [300, 1_500, 5_000][seed % 3] as number;
  // Half of the schedules retire series all the time, also those that go on.
  const spareSeriesCount = Math.floor(seed / 12) % 2 === 0 ? -nodes + 1 : undefined;
  const staleReads = seed % 4 === 0 ? "auto" : "never";
  const keepsMembers = seed % 8 === 4 && 2 * quorum > nodes;
  const world = new World({
    seed,
    nodes,
    quorum,
    staleReads,
    removeEveryMs,
    spareSeriesCount,
    hasBacklogs: hasBacklogs(seed),
    hasSlowNodes: hasSlowNodes(seed),
  });
  const schedule = new Kind(world, keepsMembers ? FAULTS : [...FAULTS, ...CHANGES]);
  return outcomeOf(world, schedule);
}

/** Like `runSchedule`, with CASK_NAMES_QUORUM=majority on 4 to 9 nodes. No answer may be stale. */
export async function runWithMajority(seed: number, Kind = Schedule): Promise<Outcome> {
  const world = new World({
    seed,
    nodes: 4 + (seed % 6),
    quorum: 2,
    needsMajority: true,
    staleReads: "auto",
    removeEveryMs: 1_500,
    hasBacklogs: hasBacklogs(seed),
    hasSlowNodes: hasSlowNodes(seed),
  });
  return outcomeOf(world, new Kind(world, [...FAULTS, "join", "remove"]));
}

/** Two of five seeds. No other choice has that period, so backlogs meet all of them. */
function hasBacklogs(seed: number): boolean {
  return seed % 5 < 2;
}

/** Two of seven seeds, for the same reason. */
function hasSlowNodes(seed: number): boolean {
  return seed % 7 < 2;
}

export async function outcomeOf(world: World, schedule: Schedule): Promise<Outcome> {
  const sent = await schedule.disturb();
  const problem = (await schedule.recover()) ?? world.judge() ?? divergenceIn(world);
  const counts = { sentCount: sent.length, answeredCount: sent.filter(isAnswered).length };
  return {
    problem,
    log: world.log,
    ...counts,
    locks: schedule.locks,
    backlogs: world.backlogs,
    recalledLeaseCount: world.recalledLeaseCount,
  };
}

export function isAnswered({ answer }: Sent): boolean {
  return answer !== undefined && !/^[A-Z_]+$/.test(answer ?? "");
}

export class Schedule {
  readonly locks: Locks = { lockedCount: 0, refusedCount: 0 };
  protected readonly world: World;
  private readonly faults: readonly Fault[];
  private readonly verbs: readonly string[];
  private readonly cuts = new Map<string, { readonly untilMs: number; readonly holds: boolean }>();
  private readonly names = [1, 2].map((count) => ({ name: `n${count}`, sent: [] as Sent[], changes: [] as Sent[] }));
  private readonly used = ["n1", "n2"];
  protected readonly sent: Sent[] = [];
  private lastValue = 0;
  private lostCount = 0;
  private quorums: { least: number; greatest: number };
  protected isHealed = false;

  constructor(world: World, faults: readonly Fault[]) {
    this.world = world;
    this.faults = faults.filter(() => this.chance(0.4));
    this.verbs = this.pick(MIXES).split(" ");
    this.quorums = { least: world.options.quorum, greatest: world.options.quorum };
    world.trouble = { loss: this.pick([0, 0, 0.002, 0.02]), lateness: this.pick([0, 0.01, 0.05, 0.2]) };
    for (const host of world.hosts) this.detune(host);
    world.fateOf = (from, to) => {
      const cut = this.cuts.get(`${from} ${to}`);
      return cut && cut.untilMs > world.time.nowMs ? (cut.holds ? cut.untilMs : "lost") : undefined;
    };
    // Faults are most telling just after a node has stored something.
    const share = this.pick([0, 0.03, 0.1]);
    world.afterWrite = (host, call) => {
      if (/^(publish|hide|propose|choose|stageBacklog|stepBacklog)$/.test(call) && this.chance(share)) {
        world.later(world.between(0, 8), () => this.strike(host));
      }
      if (/^(stage|step)Backlog$/.test(call) && !this.isHealed && this.chance(0.05)) {
        world.say(`node ${host.uuid} is killed after ${call}`);
        world.stop(host, world.between(0, 300));
      }
    };
  }

  protected chance(share: number): boolean {
    return this.world.random.next() < share;
  }

  protected pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.world.random.next() * list.length)] as T;
  }

  private detune(host: Host): void {
    host.rate = this.pick([0.955, 1, 1.045]);
    host.wallErrorMs = this.pick([0, 0, 0, 500, -60_000, 60_000]);
  }

  async disturb(): Promise<readonly Sent[]> {
    const { world } = this;
    await world.pass(this.pick([0, 400, 1_000, 3_000]));
    const gapMs = this.pick([100, 200, 400]);
    const faultGapMs = this.pick([700, 2_000, 6_000]);
    for (let at = 0; at < RUN_MS; at += world.between(0, this.chance(0.3) ? 5 : 2 * gapMs)) {
      world.later(at, () => this.act());
    }
    for (let at = 0; at < RUN_MS; at += world.between(0, this.chance(0.3) ? 50 : 2 * faultGapMs)) {
      world.later(at, () => this.strike(this.pick(world.hosts)));
    }
    if (world.options.hasSlowNodes) this.slowDownNext();
    await world.pass(RUN_MS);
    return [...this.sent];
  }

  private slowDownNext(): void {
    if (this.isHealed) return;
    const { world } = this;
    const host = this.pick(world.hosts);
    const part = this.pick(["delayMs", "diskMs"] as const);
    const lastsMs = world.between(2_000, 6_000);
    host[part] = world.between(25, 150);
    world.say(`node ${host.uuid} has a ${part} of ${host[part].toFixed(0)} for ${lastsMs.toFixed(0)} ms`);
    world.later(lastsMs, () => {
      host[part] = 0;
      this.slowDownNext();
    });
  }

  protected act(): void {
    const place = this.pick(this.names);
    const host = this.pick(this.world.hosts);
    if (!host.node) return;
    if (place.changes.filter((sent) => !isAnswered(sent)).length >= OPEN_MAX_COUNT) {
      Object.assign(place, { name: `n${this.used.length + 1}`, sent: [], changes: [] });
      this.used.push(place.name);
    }
    const shown = place.sent.findLast(({ answer }) => answer?.startsWith("v"))?.answer;
    const last = this.chance(0.5) && shown ? shown : `v${this.lastValue}`;
    const verb = this.pick(this.verbs);
    const value = /^(put|create|replace)$/.test(verb) ? `v${++this.lastValue}` : null;
    const expected = { create: "absent", replace: last, erase: last }[verb];
    const request: Request = /^(get|list)$/.test(verb)
      ? { name: place.name, isList: verb === "list" }
      : { name: place.name, value, expected };
    const sent = this.world.send(host, request);
    for (const list of [this.sent, place.sent, request.value === undefined ? [] : place.changes]) list.push(sent);
    const { name } = place;
    if (this.chance(0.35))
      this.world.later(this.world.between(0, 20), () => this.world.send(this.pick(this.world.hosts), { name }));
  }

  protected strike(host: Host): void {
    const { world } = this;
    const fault = this.pick(this.faults);
    const ms = world.between(0, this.pick([300, 3_000, 6_000]));
    if (!fault || this.isHealed || !world.hosts.includes(host)) return;
    world.say(`fault ${fault}, node ${host.uuid}, ${ms.toFixed(0)} ms`);
    const side = world.hosts.filter(() => this.chance(0.5));
    const faults: Record<Fault, () => unknown> = {
      crash: () => world.stop(host, ms),
      pause: () => host.node?.process.freeze(ms),
      isolate: () => this.cut([host], world.hosts, ms),
      divide: () =>
        this.cut(
          side,
          world.hosts.filter((each) => !side.includes(each)),
          ms,
        ),
      cut: () => this.cut([host], [this.pick(world.hosts)], ms),
      unreachable: () => this.cut(world.hosts, [host], ms, true),
      full: () => [
        Object.assign(host, { isFull: true }),
        world.later(ms, () => Object.assign(host, { isFull: false })),
      ],
      clock: () => Object.assign(host, { wallErrorMs: Math.round(world.between(-100_000, 100_000)) }),
      wipe: () => this.mayLoseDisk() && world.wipe(host, ms / 10),
      join: () => this.join(),
      remove: () =>
        world.hosts.length > this.quorums.greatest &&
        this.mayLoseDisk() &&
        world.remove(host, () => world.between(0, ms / 5)),
      quorum: () => this.changeQuorum(host, ms / 10),
    };
    faults[fault]();
  }

  protected cut(side: readonly Host[], rest: readonly Host[], ms: number, isOneWay = false): void {
    const cut = { untilMs: this.world.time.nowMs + ms, holds: this.chance(0.4) };
    for (const { uuid: a } of side) {
      for (const { uuid: b } of rest)
        for (const pair of isOneWay ? [`${a} ${b}`] : [`${a} ${b}`, `${b} ${a}`]) this.cuts.set(pair, cut);
    }
  }

  private join(): void {
    const { world } = this;
    for (let count = this.pick([1, 1, 2]); count > 0 && world.hosts.length < world.options.nodes + 2; count--) {
      const host = world.add(this.pick(world.hosts).quorum);
      this.detune(host);
      world.start(host);
    }
  }

  private changeQuorum(host: Host, ms: number): void {
    const quorum = host.quorum + this.pick([-1, 1]);
    if (quorum <= this.lostCount || quorum > this.world.hosts.length) return;
    this.quorums = { least: Math.min(this.quorums.least, quorum), greatest: Math.max(this.quorums.greatest, quorum) };
    this.world.stop(host, ms);
    host.quorum = quorum;
  }

  /** The promise holds while fewer disks than the quorum are lost or removed before the cluster has recovered. */
  private mayLoseDisk(): boolean {
    const { hosts } = this.world;
    const hasRecovered = ({ node }: Host) => {
      const { members = [] } = node?.table.recall<{ members: string[] }>("members") ?? {};
      return (
        node?.replicator.provides("completeCopy") && members.every((uuid) => hosts.some((host) => host.uuid === uuid))
      );
    };
    if (hosts.every(hasRecovered)) this.lostCount = 0;
    if (this.lostCount + 1 >= this.quorums.least) return false;
    this.lostCount++;
    return true;
  }

  /** Returns which node does not answer, or null. */
  async recover(): Promise<string | null> {
    const { world } = this;
    this.isHealed = true;
    world.trouble = { loss: 0, lateness: 0 };
    await world.pass(6_000);
    const create = () => ({ name: "n1", value: `v${++this.lastValue}`, expected: "absent" });
    const reads = world.hosts.flatMap((host) => this.used.map((name) => [host, () => ({ name })] as const));
    let open = [[world.hosts[0] as Host, create] as const, ...reads];
    for (let tries = 0; tries < 10 && open.length > 0; tries++) {
      const sent = open.map(([host, request]) => world.send(host, request()));
      await world.pass(100);
      if (!sent.every(isAnswered)) await world.pass(2_500);
      open = open.filter((_, i) => !isAnswered(sent[i] as Sent));
    }
    return open[0] ? `node ${open[0][0].uuid} does not recover` : null;
  }
}
