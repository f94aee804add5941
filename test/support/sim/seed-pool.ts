import { type ChildProcess, fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { SeedOptions, SeedResult } from "./run-seed.ts";

export interface SeedRequest extends Pick<SeedOptions, "seed" | "fault"> {
  /** A history is large, so it is sent back only if somebody reads it. */
  readonly keepsHistory: boolean;
}

/** The part of a result that is sent between processes. */
export type SeedSummary = Pick<SeedResult, "breaches" | "events" | "history">;

const CHILD = fileURLToPath(new URL("seed-pool-child.ts", import.meta.url));

/** Runs seeds of the simulator in child processes: one process for each seed that runs at the same time. */
export class SeedPool {
  private readonly all: ChildProcess[] = [];
  private readonly idle: ChildProcess[] = [];

  constructor() {
    process.once("exit", () => this.close());
    // A signal would end this process without "exit", and leave a child that never ends its seed.
    process.once("SIGTERM", () => process.exit(143));
  }

  /** Rejects if the process ends without a result. */
  run(request: SeedRequest): Promise<SeedSummary> {
    const child = this.idle.pop() ?? this.startChild();
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null, signal: string | null) => {
        reject(new Error(`the simulator process of seed ${request.seed} exited with ${code ?? signal}`));
      };
      child.once("exit", onExit);
      child.once("message", (summary: SeedSummary) => {
        child.off("exit", onExit);
        this.idle.push(child);
        resolve(summary);
      });
      child.send(request);
    });
  }

  close(): void {
    for (const child of this.all) child.kill("SIGKILL");
  }

  private startChild(): ChildProcess {
    const child = fork(CHILD, { serialization: "advanced" });
    this.all.push(child);
    return child;
  }
}
