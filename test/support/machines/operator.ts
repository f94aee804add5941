import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { cloneMachine } from "./clone.ts";
import { alone, withUrls, withVariables } from "./commands.ts";
import type { Fleet } from "./fleet.ts";
import { type Judge, lastingProblem, unless, whyNoMaintenance, whyWait } from "./judge.ts";
import type { Command, Machine } from "./machine.ts";
import type { Action, Maintenance, Plan, PlannedMachine } from "./plan.ts";
import { nodesOf, type Retirement } from "./retirement.ts";

const QUORUMS = { CASK_WRITE_QUORUM: "2", CASK_NAMES_QUORUM: "majority" };

/** A machine that lacks a peer or a drive need not open its port. The operator goes on after this time. */
const OPEN_MS = 20_000;
/** Time for such a machine to do the wrong thing. */
const HEAD_START_MS = 6_000;

/** Carries out actions as the manual says. A machine of a cluster stops only after cask's go-ahead. */
export class Operator {
  private readonly fleet: Fleet;
  private readonly judge: Judge;
  private readonly plan: Plan;
  private readonly retirement: Retirement;
  private readonly named = new Map<string, Machine>();
  private readonly zones = new Map<Machine, string>();
  private secret: string | undefined;

  constructor(fleet: Fleet, judge: Judge, plan: Plan, retirement: Retirement) {
    this.fleet = fleet;
    this.judge = judge;
    this.plan = plan;
    this.retirement = retirement;
  }

  async perform(action: Action): Promise<void> {
    if (action.kind === "start") await this.startAll(action.machines, action.late);
    else if (action.kind === "add machines") for (const machine of this.add(action.machines)) this.start(machine);
    else if (action.kind === "retire machines") await this.retire(action.names.map((name) => this.machine(name)));
    else if (action.kind === "lose machine") await this.lose(this.machine(action.name));
    else if (action.kind === "clone machine") await this.clone(this.machine(action.name), action.peers);
    else await this.maintain(action);
  }

  private async startAll(planned: readonly PlannedMachine[], lateName?: string): Promise<void> {
    const [lone] = this.fleet.machines;
    if (lone) {
      // A lone server needs planned downtime to get its new command line.
      await this.judge.recovery(lone);
      await lone.stop();
      this.secret = readFileSync(join(lone.mountPoint(1), "data/.cask/cluster-secret"), "utf8").trim();
    }
    this.add(planned);
    const late = lateName === undefined ? undefined : this.machine(lateName);
    const early = this.fleet.machines.filter((machine) => machine !== late);
    for (const machine of early) this.start(machine);
    if (!late) return;
    await Promise.all(early.map(headStart));
    this.start(late);
  }

  private async retire(machines: readonly Machine[]): Promise<void> {
    const via = this.otherThan(machines);
    await this.judge.recovery(via);
    await this.retirement.release(machines, via);
    await Promise.all(machines.map((machine) => this.fleet.discard(machine)));
    await this.judge.expectService();
    for (const machine of machines) await this.retirement.finish(machine, via);
  }

  private async lose(machine: Machine): Promise<void> {
    await this.judge.goAhead(machine);
    await this.fleet.discard(machine);
    await this.judge.expectService();
    await this.retirement.removeDead(machine, this.otherThan([machine]));
  }

  private clone(original: Machine, peers: "staging" | "production"): Promise<void> {
    const { fleet, judge } = this;
    return cloneMachine({ fleet, judge, original, peers, commandOf: (machine, all) => this.commandOf(machine, all) });
  }

  private async maintain({ kind, name, drive = 1, end }: Maintenance): Promise<void> {
    const machine = this.machine(name);
    await this.judge.goAhead(machine);
    await machine[end]();
    await this.judge.expectService();
    const work = {
      "add drive": () => machine.addDrive(),
      "replace drive": () => machine.replaceDrive(drive),
      "swap drives": () => machine.swapDrives(drive, (drive % machine.driveCount) + 1),
      "move drive": () => {
        machine.addDrive();
        machine.swapDrives(drive, machine.driveCount);
      },
      "unmount drive": () => this.runWithout(machine, drive),
      "rename machine": () => {
        machine.host = this.fleet.nextHost();
      },
      "replace machine": () => {
        for (const each of machine.drives) machine.replaceDrive(each);
      },
    };
    await work[kind]();
    this.start(machine);
  }

  /** Runs a stopped machine with an unmounted drive. Then it stops the machine again, and mounts the drive. */
  private async runWithout(machine: Machine, drive: number): Promise<void> {
    machine.unmount(drive);
    this.start(machine);
    await headStart(machine);
    const written = () => readdirSync(machine.mountPoint(drive), { recursive: true });
    if (machine.driveCount > 1 && written().length === 0) {
      await this.tryStoppingAnother(machine);
      await this.judge.waitFor(`the go-ahead to stop ${machine.host}`, () => whyNoMaintenance(machine));
    }
    await machine.stop();
    if (written().length > 0) {
      const detail = `${written().length} files and folders in ${machine.mountPoint(drive)}`;
      this.judge.ledger.report("written below a mount point", detail);
    }
    await this.judge.expectService();
    machine.mount(drive);
  }

  /** While a drive is missing, cask may refuse to let another machine stop. If any signal allows it, that must hold. */
  private async tryStoppingAnother(degraded: Machine): Promise<void> {
    const other = this.otherThan([degraded]);
    await this.judge.waitFor(`the other drives of ${degraded.host}`, async () => {
      const up = (await nodesOf(degraded, other)).filter(({ state }) => state === "alive" || state === "suspect");
      return up.length === degraded.driveCount - 1 ? whyNotReady(degraded) : `${up.length} of its nodes are up`;
    });
    await this.judge.expectService();
    if ((await whyWait(other)) && (await whyNoMaintenance(other))) return;
    await other.kill();
    await this.judge.expectService();
    this.start(other);
    await this.judge.waitFor(`the restart of ${other.host}`, () => whyNotReady(other));
  }

  private add(planned: readonly PlannedMachine[]): Machine[] {
    return planned.map(({ name, drives, zone }) => {
      const machine = this.fleet.add(drives);
      this.named.set(name, machine);
      if (zone) this.zones.set(machine, zone);
      return machine;
    });
  }

  /** The command names the fleet as it is now. Running machines keep their older commands. */
  private start(machine: Machine): void {
    machine.start(this.commandOf(machine, this.fleet.machines));
  }

  private commandOf(machine: Machine, machines: readonly Machine[]): Command {
    const { words, env } =
      this.plan.form === "urls" ? withUrls(machines) : withVariables(machine, machines, this.secret);
    const zone = this.zones.get(machine);
    const chosen = { ...(zone && { CASK_ZONE: zone }), ...(this.plan.setsQuorums && QUORUMS) };
    return machines.length === 1 ? alone(machine) : { words, env: { ...env, ...chosen } };
  }

  private machine(name: string): Machine {
    return this.named.get(name) as Machine;
  }

  private otherThan(machines: readonly Machine[]): Machine {
    return this.fleet.running.find((machine) => !machines.includes(machine)) as Machine;
  }
}

async function whyNotReady(machine: Machine): Promise<string | null> {
  return unless(200, "the readiness probe", await machine.probe("/minio/health/ready"));
}

async function headStart(machine: Machine): Promise<void> {
  const isStarting = async () => machine.isRunning && (await machine.probe("/minio/health/live")).status === 0;
  await lastingProblem(async () => ((await isStarting()) ? "its port is closed" : null), OPEN_MS);
  await sleep(HEAD_START_MS);
}
