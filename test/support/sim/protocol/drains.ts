import { FAULTS, type Outcome, outcomeOf, Schedule } from "./schedules.ts";
import { type Host, World } from "./world.ts";

/** All but three of 4 to 8 nodes drain under faults, while others may join. Each is destroyed as soon as it has handed over its vote. */
export function runWithDrains(seed: number): Promise<Outcome> {
  const nodes = 4 + (seed % 5);
  const needsMajority = seed % 2 === 0;
  const quorum = seed % 3 === 0 ? 3 : 2;
  const staleReads = needsMajority || 2 * quorum > nodes ? "auto" : "never";
  const world = new World({ seed, nodes, quorum, needsMajority, staleReads, removeEveryMs: 5_000 });
  return outcomeOf(world, new DrainSchedule(world, [...FAULTS, "join"]));
}

class DrainSchedule extends Schedule {
  override disturb() {
    const { world } = this;
    for (const host of world.hosts.slice(0, -3)) world.later(world.between(1_000, 6_000), () => this.drain(host));
    return super.disturb();
  }

  /** Nobody removes the node, so the others must work while it counts as dead. */
  private drain(host: Host): void {
    const { world } = this;
    if (!world.hosts.includes(host)) return;
    host.draining.add(host.uuid);
    void host.node?.replicator.pendingResignation().then((pending) => {
      if (pending !== null || !world.hosts.includes(host)) return;
      world.say(`node ${host.uuid} is drained`);
      world.stop(host);
      world.hosts.splice(world.hosts.indexOf(host), 1);
    });
    world.later(500, () => this.drain(host));
  }

  override async recover(): Promise<string | null> {
    const { world } = this;
    this.isHealed = true;
    world.trouble = { loss: 0, lateness: 0 };
    const stillDraining = () => world.hosts.find(({ uuid, draining }) => draining.has(uuid));
    for (let seconds = 0; stillDraining(); seconds++) {
      if (seconds === 60) return `the drain of node ${stillDraining()?.uuid} does not end`;
      await world.pass(1_000);
    }
    return super.recover();
  }
}
