import { randomInt } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Machine, type Variables } from "./machine.ts";

/** Short timers, and no cache that could hide a lost replica. */
const SETTINGS: Variables = {
  CASK_GOSSIP_PROFILE: "local",
  CASK_RECONCILE_INTERVAL: "3s",
  CASK_TRIM_GRACE: "2s",
  CASK_CACHE_BYTES: "0",
};

/** The machines of one cluster. Each fleet has a loopback subnet, so several can run at once. */
export class Fleet {
  readonly folder = mkdtempSync(join(tmpdir(), "cask-machines-"));
  readonly subnet = `127.${randomInt(1, 255)}.${randomInt(1, 255)}`;
  machines: Machine[] = [];
  private readonly created: Machine[] = [];
  private readonly built: string;
  private hostCount = 0;
  private readonly killAtExit = () => void this.kill();

  constructor(built = ".") {
    this.built = built;
    process.on("exit", this.killAtExit);
  }

  get running(): Machine[] {
    return this.machines.filter(({ isRunning }) => isRunning);
  }

  nextHost(): string {
    return `${this.subnet}.${++this.hostCount}`;
  }

  /** Adds a machine with empty drives, without starting it. */
  add(driveCount: number, env: Variables = {}): Machine {
    const machine = this.addOutsider(driveCount, env);
    this.machines.push(machine);
    return machine;
  }

  /** Like `add`, for a machine that does not belong to the cluster. */
  addOutsider(driveCount: number, env: Variables = {}): Machine {
    const host = this.nextHost();
    const machine = new Machine(join(this.folder, `machine${this.hostCount}`), host, driveCount);
    machine.built = this.built;
    machine.env = { ...SETTINGS, ...env };
    this.created.push(machine);
    return machine;
  }

  /** Switches a machine off for good. */
  discard(machine: Machine): Promise<void> {
    this.machines = this.machines.filter((other) => other !== machine);
    return machine.kill();
  }

  /** Kills all machines, and keeps their drives and logs. */
  async kill(): Promise<void> {
    await Promise.all(this.created.map((machine) => machine.kill()));
    process.off("exit", this.killAtExit);
  }

  async remove(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Ctrl-C does not reach the process groups of machines. An orderly exit lets each fleet kill them. */
export function exitOnInterrupt(): void {
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => process.exit(1));
}
