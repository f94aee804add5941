/** The messages between a node and the process that has started it, and the node's side of them. */
import type { ChildProcess } from "node:child_process";
import type { Socket } from "node:net";
import type { Formation } from "../../api/schemas/formation.ts";
import { type Clock, SystemClock } from "../../core/async/clock.ts";
import { type Api, type ListenerOrder, type ListenerOutcome, SharedListeners } from "./shared-listeners.ts";

/** The first argument of a node that a supervisor starts. */
export const SUPERVISED = "--supervised";

export const REPORT_EVERY_MS = 500;

export interface Condition {
  /** `/readyz` succeeds on the S3 port. */
  readonly isReady: boolean;
  /** The node is ready, its metadata is complete, and it accepts uploads. */
  readonly isHealthy: boolean;
  /** Writes fail or hang. A drive that is only short of space or draining has not failed. */
  readonly hasDriveFailed: boolean;
  /** The node takes no uploads until it has stored a backlog of metadata. */
  readonly isCatchingUp: boolean;
  /** Uploads are staged on this drive, so large ones may be refused. */
  readonly isShortOfSpace: boolean;
  readonly formation: Formation;
}

export interface Report extends Condition {
  readonly kind: "report";
  /** Where the node itself listens for cask's own API. */
  readonly port: number;
  /** The node accepts no more connections. */
  readonly isStopping: boolean;
}

/** The node of the machine's first drive, or null while it does not run. */
export type FirstNode = { readonly port: number; readonly isResponsive: boolean } | null;

/** A node asks for the metrics of the machine, and the supervisor for those of a node. */
type AboutMetrics = { readonly kind: "ask metrics" } | { readonly kind: "metrics"; readonly text: string | null };

export type FromNode = Report | AboutMetrics | ListenerOutcome | { readonly kind: "cluster id"; readonly id: string };

type FromSupervisor = AboutMetrics | ListenerOrder | { readonly kind: "first node"; readonly firstNode: FirstNode };

export interface Supervisable {
  /** Serves a connection to one of the machine's addresses. */
  adopt(socket: Socket, api: Api): void;
  noteFirstNode(firstNode: FirstNode): void;
  condition(): Condition;
  /** The metrics of this node alone. */
  metrics(): Promise<string>;
}

type Channel = NodeJS.EventEmitter & Partial<Pick<ChildProcess, "send">>;

/** Does nothing if the other process has ended. */
export function send(channel: Channel, message: FromNode | FromSupervisor): void {
  channel.send?.(message, undefined, undefined, () => undefined);
}

/** Resolves with null if the other process does not answer in time. */
export function requestMetrics(channel: Channel, clock: Clock, waitMs: number): Promise<string | null> {
  return new Promise((resolve) => {
    const end = (text: string | null) => {
      channel.off("message", onMessage);
      cancel();
      resolve(text);
    };
    const onMessage = (message: FromNode) => message.kind === "metrics" && end(message.text);
    const cancel = clock.timer(waitMs, () => end(null));
    channel.on("message", onMessage);
    send(channel, { kind: "ask metrics" });
  });
}

/**
 * Accepts connections when the supervisor says so, and reports to it. `stop` is called when the supervisor has ended.
 */
export function serveSupervisor(node: Supervisable, port: number, stopping: AbortSignal, stop: () => void): void {
  const clock = new SystemClock();
  const listeners = new SharedListeners({
    onConnection: (socket, api) => node.adopt(socket, api),
    onOutcome: (outcome) => send(process, outcome),
    stopping,
  });
  // The next supervisor can't bind the machine's ports while this node listens on them.
  process.once("disconnect", stop);
  process.on("message", async (message: FromSupervisor, socket) => {
    if (message.kind === "listen" || message.kind === "stop listening") listeners.follow(message, socket);
    if (message.kind === "first node") node.noteFirstNode(message.firstNode);
    if (message.kind === "ask metrics")
      send(process, { kind: "metrics", text: await node.metrics().catch(() => null) });
  });
  let condition: Condition | undefined;
  const report = () => {
    if (!process.connected) return stop();
    const isStopping = stopping.aborted;
    // A stopping node may have closed its metadata database, so it is not asked again.
    condition = condition && isStopping ? condition : node.condition();
    send(process, { kind: "report", port, isStopping, ...condition, ...(isStopping && { isHealthy: false }) });
    clock.timer(REPORT_EVERY_MS, report);
  };
  report();
}
