import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = "/sys/fs/cgroup";

/** A new control group without swap, in version 1 or 2. Needs root. */
export class MemoryGroup {
  private readonly folder: string;
  private readonly isVersion1: boolean;

  constructor(limitBytes: number | undefined) {
    const own = /:memory:(.*)/.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
    this.isVersion1 = own !== undefined;
    // In version 2, a group with processes can't have children with limits.
    const parent = own === undefined ? ROOT : join(ROOT, "memory", own);
    this.folder = join(parent, `cask-bench-${process.pid}`);
    mkdirSync(this.folder);
    if (limitBytes === undefined) return;
    writeFileSync(join(this.folder, this.isVersion1 ? "memory.limit_in_bytes" : "memory.max"), String(limitBytes));
    const swap = join(this.folder, this.isVersion1 ? "memory.swappiness" : "memory.swap.max");
    if (existsSync(swap)) writeFileSync(swap, "0");
  }

  /** Returns the arguments with which `sh` runs a command in this group. */
  shellArgs(command: readonly string[]): string[] {
    return ["-c", 'echo $$ > "$0" && exec "$@"', join(this.folder, "cgroup.procs"), ...command];
  }

  /** The memory that the kernel can't reclaim by dropping pages of files. */
  anonymousBytes(): number {
    return this.field("memory.stat", this.isVersion1 ? "rss" : "anon");
  }

  killCount(): number {
    return this.field(this.isVersion1 ? "memory.oom_control" : "memory.events", "oom_kill");
  }

  remove(): void {
    rmdirSync(this.folder);
  }

  private field(file: string, name: string): number {
    const lines = readFileSync(join(this.folder, file), "utf8").split("\n");
    return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
  }
}
