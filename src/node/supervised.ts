import type { Socket } from "node:net";
import { SystemClock } from "../core/async/clock.ts";
import type { CaskNode } from "./node.ts";

export const REPORT_EVERY_MS = 500;

/** What a node tells its `Supervisor`. */
export interface Report {
  readonly isReady: boolean;
}

/** Comes with each connection. */
export interface Handover {
  readonly consolePort: number;
}

/** Takes connections from the process that has started this one, and reports to it. `stop`: that process has ended. */
export function serveSupervisor(node: CaskNode, isStopping: () => boolean, stop: () => void): void {
  const clock = new SystemClock();
  process.on("message", ({ consolePort }: Handover, socket) => socket && node.adopt(socket as Socket, consolePort));
  const report = () => {
    if (!process.connected) return stop();
    process.send?.(
      { isReady: !isStopping() && node.isReady() } satisfies Report,
      undefined,
      undefined,
      () => undefined,
    );
    clock.timer(REPORT_EVERY_MS, report);
  };
  report();
}
