import { FAULTS, isAnswered, type Outcome, outcomeOf, Schedule } from "./schedules.ts";
import { type Host, World } from "./world.ts";

const OUTAGE_MS = 14_000;

/** 5 to 24 nodes in 3 to 5 zones of any size. Small clusters are more frequent, because they are faster. */
export function runWithZones(seed: number): Promise<Outcome> {
  const nodes = 5 + (seed % 11 === 0 ? seed % 20 : seed % 5);
  const zones = ["abc", "abcd", "abcde", "abcaaaaaa", "abcabab", "abc", "abcdaa"][seed % 7] as string;
  // In a third of the schedules, the setting is switched on under load. Before that, only `never` promises anything.
  const needsMajority = seed % 3 !== 0;
  const staleReads = needsMajority ? "auto" : "never";
  const world = new World({ seed, nodes, zones, quorum: 2, needsMajority, staleReads, removeEveryMs: 5_000 });
  return outcomeOf(world, new ZoneSchedule(world, [...FAULTS, "join", "remove", "remove"]));
}

/** Faults also strike whole zones, and prefer voters. At the end, a minority of the zones fails, and the rest must answer. */
class ZoneSchedule extends Schedule {
  override disturb() {
    const { world } = this;
    for (const host of world.hosts) world.later(world.between(1_000, 6_000), () => this.switchOn(host));
    return super.disturb();
  }

  private switchOn(host: Host): void {
    if (host.needsMajority) return;
    host.needsMajority = true;
    this.world.stop(host, 50);
  }

  protected override strike(host: Host): void {
    const { world } = this;
    if (this.isHealed) return;
    if (this.chance(0.2)) this.fail([world.zoneOf(host.uuid)], world.between(0, this.pick([300, 3_000, 6_000])));
    else super.strike(this.chance(0.5) ? host : (this.pick(world.voters) ?? host));
  }

  /** Returns the other nodes. */
  private fail(zones: readonly string[], ms: number): Host[] {
    const { world } = this;
    const side = world.hosts.filter(({ uuid }) => zones.includes(world.zoneOf(uuid)));
    const rest = world.hosts.filter((host) => !side.includes(host));
    const how = this.pick(["killed", "frozen", "cut off"]);
    world.say(`zones ${zones} are ${how}, ${ms.toFixed(0)} ms`);
    if (how === "cut off") this.cut(side, rest, ms);
    else for (const host of side) how === "killed" ? world.stop(host, ms) : host.node?.process.freeze(ms);
    return rest;
  }

  override async recover(): Promise<string | null> {
    const { world } = this;
    for (const host of world.hosts) {
      this.switchOn(host);
      host.wallErrorMs = 0;
    }
    const problem = await super.recover();
    if (problem !== null) return problem;
    for (let seconds = 0, calmCount = 0, last = ""; calmCount < 3; seconds++) {
      if (seconds === 90) return `the voters don't come to rest: ${last}`;
      await world.pass(1_000);
      const now = world.voters.map(({ uuid }) => uuid).join();
      calmCount = now === last && world.voters.length <= 5 ? calmCount + 1 : 0;
      last = now;
    }
    return this.loseZones();
  }

  private async loseZones(): Promise<string | null> {
    const { world } = this;
    const zones = [...new Set(world.hosts.map(({ uuid }) => world.zoneOf(uuid)))];
    const failed = Array.from({ length: Math.floor((zones.length - 1) / 2) }, () => this.pick(zones));
    const rest = this.fail(failed, OUTAGE_MS);
    const name = "last";
    for (const request of [
      { name, value: "v1" },
      { name, value: "v2", expected: "v1" },
      { name, isList: true },
    ]) {
      const host = this.pick(rest);
      const sent = world.send(host, request);
      for (let ms = 0; ms < OUTAGE_MS / 3 && sent.answer === undefined; ms += 100) await world.pass(100);
      if (!isAnswered(sent)) return `without the zones ${failed}, node ${host.uuid} answers ${sent.answer}`;
      for (const reader of world.hosts) world.send(reader, { name });
    }
    await world.pass(500);
    return null;
  }
}
