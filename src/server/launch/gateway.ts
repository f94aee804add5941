import type { ChildProcess } from "node:child_process";
import { addAbortListener } from "node:events";
import { availableParallelism } from "node:os";
import { cannotStartYet } from "../../config/transient-refusal.ts";
import { messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { Api } from "../node/shared-listeners.ts";
import { type FromNode, send } from "../node/supervised.ts";
import { freeAddress } from "./bound-sockets.ts";
import { SharedPort } from "./shared-port.ts";
import type { Child, Supervisor } from "./supervisor.ts";

/** Scripts take an open S3 port as the sign that requests work. It opens after this time even if they don't. */
const OPEN_WITHIN_MS = 10_000;

/** A node batches what its own clients send, so further nodes help only if there are cores for them. */
export const SERVING_MAX_COUNT = Math.ceil(availableParallelism() / 2);

const FLAGS = { s3: "--address", main: "--console-address" } as const;

export type Addresses = Readonly<Record<Api, { readonly host: string; readonly port: number }>>;

/** Binds a machine's S3 port and main port, and decides which nodes accept their connections (decision 134). */
export class Gateway {
  private readonly supervisor: Supervisor;
  private readonly servingCount: number;
  private readonly services: Services;
  private readonly ports = new Map<Api, SharedPort>();
  /** What each process was last told about the first node, as JSON. */
  private readonly announced = new WeakMap<ChildProcess, string>();
  private lastFailure = "";

  /** `servingCount`: how many nodes get S3 connections. */
  constructor(supervisor: Supervisor, services: Services, servingCount = SERVING_MAX_COUNT) {
    this.servingCount = servingCount;
    this.supervisor = supervisor;
    this.services = services;
  }

  /**
   * The ports close when the supervisor stops. `onListening` is called when both are bound, and the S3 port opens after
   * it. Rejects with BAD_CONFIG.
   */
  async open(addresses: Addresses, onListening?: () => Promise<void>): Promise<void> {
    const { clock, log } = this.services;
    const { children, stopping } = this.supervisor;
    while (!stopping.aborted && !this.supervisor.hasServed) await clock.sleep(20);
    if (stopping.aborted) return;
    await this.listen("main", await this.bind("main", addresses));
    const areReady = () => children.every(({ report, hasFailed }) => hasFailed || report?.isHealthy);
    const endMs = clock.nowMs() + OPEN_WITHIN_MS;
    while (!stopping.aborted && !areReady() && clock.nowMs() < endMs) await clock.sleep(50);
    if (stopping.aborted) return;
    const s3 = await this.bind("s3", addresses);
    await onListening?.();
    await this.listen("s3", s3);
    if (stopping.aborted) return;
    log.info({}, `${children.filter(({ report }) => report).length} nodes serve S3 at the port ${s3.address.port}`);
  }

  /** Must be called with each message of a node. A frozen node is replaced when any other one reports. */
  onMessage(sender: ChildProcess | undefined, message: FromNode): void {
    if (message.kind === "report") this.reassign();
    if (message.kind !== "listening") return;
    this.ports.get(message.api)?.noteOutcome(sender, message);
    if (message.error !== null) this.logFailure(message.error);
  }

  /** Lends the ports to the nodes that are best now. Must be called when a node has ended. */
  reassign(): void {
    if (this.supervisor.stopping.aborted) return;
    this.announceFirstNode();
    for (const [api, port] of this.ports) {
      const processes = this.choose(api).flatMap((child) => child.process ?? []);
      try {
        // Without any node, clients are refused, so that they try another machine instead of waiting.
        if (processes.length === 0) port.close();
        else port.lendTo(processes);
      } catch (error) {
        this.logFailure(messageOf(error));
      }
    }
  }

  private async bind(api: Api, addresses: Addresses): Promise<SharedPort> {
    try {
      const port = new SharedPort(api, await freeAddress(addresses[api]), api === "s3" ? this.servingCount : 1);
      addAbortListener(this.supervisor.stopping, () => port.close());
      return port;
    } catch (error) {
      throw cannotListen(api, messageOf(error));
    }
  }

  /** Resolves when a node listens on the port, or the supervisor stops. */
  private async listen(api: Api, port: SharedPort): Promise<void> {
    this.ports.set(api, port);
    this.reassign();
    while (!this.supervisor.stopping.aborted && !port.lastOutcome) await this.services.clock.sleep(2);
    if (port.lastOutcome?.error) throw cannotListen(api, port.lastOutcome.error);
  }

  /**
   * The first healthy nodes share S3. The main port is also the first node's own, so that node keeps it
   * while its drive works. A node that is short of space, unhealthy or unresponsive gets connections only if all are.
   */
  private choose(api: Api): Child[] {
    const { children } = this.supervisor;
    const running = children.filter(({ report }) => report && !report.isStopping);
    const responsive = running.filter((child) => this.supervisor.isResponsive(child));
    const intact = responsive.filter(({ report }) => !report?.hasDriveFailed);
    const working = intact.filter(({ report }) => !report?.isCatchingUp);
    const healthy = working.filter(({ report }) => report?.isHealthy);
    const roomy = healthy.filter(({ report }) => !report?.isShortOfSpace);
    const best = [roomy, healthy, working, intact, responsive].find(({ length }) => length > 0) ?? running;
    if (api === "s3") return best.slice(0, this.servingCount);
    return (working[0] === children[0] ? working : best).slice(0, 1);
  }

  /** A node that stands in at the main port forwards some requests to the first node. */
  private announceFirstNode(): void {
    const { children } = this.supervisor;
    const first = children[0] as Child;
    const firstNode = first.report
      ? { port: first.report.port, isResponsive: this.supervisor.isResponsive(first) }
      : null;
    const text = JSON.stringify(firstNode);
    for (const { process: receiver, report } of children) {
      if (!receiver || !report || this.announced.get(receiver) === text) continue;
      this.announced.set(receiver, text);
      send(receiver, { kind: "first node", firstNode });
    }
  }

  private logFailure(reason: string): void {
    if (reason === this.lastFailure) return;
    this.lastFailure = reason;
    this.services.log.error({}, `cannot accept connections: ${reason}. Check whether another process uses the port`);
  }
}

function cannotListen(api: Api, reason: string): Error {
  return cannotStartYet(`${reason}. Choose another ${FLAGS[api]}`);
}
