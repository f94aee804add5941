import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import type { Host } from "./host.ts";
import type { Site } from "./site.ts";

/** As `TimeoutStopSec` in the unit. */
const STOP_MAX_MS = 60_000;

/**
 * Runs `cask server` as deploy/cask-server.service does: as the user `cask`, with the variables of the settings file.
 * Unlike systemd, it does not restart a server that exits, so that no failure goes unnoticed.
 */
export class Service {
  /** What the server has logged since its last start. */
  log = "";
  private readonly site: Site;
  private readonly host: Host;
  private running: { readonly child: ChildProcess; readonly ended: Promise<unknown> } | undefined;

  constructor(site: Site, host: Host) {
    this.site = site;
    this.host = host;
  }

  get isRunning(): boolean {
    return this.running !== undefined;
  }

  start(): void {
    const { site, host } = this;
    if (this.running) throw new Error(`${host.name} runs already`);
    site.note(`${host.name}$ systemctl start cask-server`);
    const asUser = ["setpriv", "--reuid=cask", "--regid=cask", "--clear-groups"];
    const [program = "", ...args] = host.inside(host.settings, [...site.programOf(host.release), "server"], asUser);
    // In a process group, so that a signal can reach the nodes of all drives at once.
    const child = spawn(program, args, { cwd: `${host.folder}/home`, detached: true });
    this.log = "";
    for (const output of [child.stdout, child.stderr]) {
      output.on("data", (chunk: Buffer) => {
        this.log += chunk;
        appendFileSync(`${host.folder}.log`, chunk);
      });
    }
    const ended = once(child, "close").then(([code]) => {
      site.note(`${host.name}: the server has ended with ${code}`);
      this.running = undefined;
    });
    this.running = { child, ended };
  }

  async stop(): Promise<void> {
    this.site.note(`${this.host.name}$ systemctl stop cask-server`);
    if (!this.running) return;
    const { child } = this.running;
    child.kill("SIGTERM");
    await once(child, "close", { signal: AbortSignal.timeout(STOP_MAX_MS) });
    await this.running?.ended;
  }

  async restart(): Promise<void> {
    await this.stop();
    this.start();
  }

  reload(): void {
    this.site.note(`${this.host.name}$ systemctl reload cask-server`);
    this.running?.child.kill("SIGHUP");
  }

  async powerOff(): Promise<void> {
    this.site.note(`${this.host.name} loses power`);
    this.signalAll("SIGKILL");
    await this.running?.ended;
  }

  /** Holds all processes still, as a hypervisor does for a snapshot. */
  whileFrozen(work: () => void): void {
    this.signalAll("SIGSTOP");
    try {
      work();
    } finally {
      this.signalAll("SIGCONT");
    }
  }

  private signalAll(signal: NodeJS.Signals): void {
    const pid = this.running?.child.pid;
    if (pid !== undefined) process.kill(-pid, signal);
  }
}
