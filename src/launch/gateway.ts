import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { availableParallelism } from "node:os";
import { cannotStart } from "../config/minio/variables.ts";
import { messageOf } from "../core/errors.ts";
import type { Services } from "../core/services.ts";
import type { Handover } from "../node/supervised.ts";
import type { Child, Supervisor } from "./supervisor.ts";

/** Scripts take an open S3 port as the sign that requests work. It opens after this time even if they don't. */
const OPEN_WITHIN_MS = 10_000;

/** Connections that may wait for one node to take them. */
const WAITING_MAX_COUNT = 1_000;

/** A node batches what its own clients send, so further nodes help only if there are cores for them. */
export const SERVING_MAX_COUNT = Math.ceil(availableParallelism() / 2);

const FLAGS = { s3: "--address", main: "--console-address" } as const;

type Api = Handover["api"];
export type Addresses = Readonly<Record<Api, { readonly host: string; readonly port: number }>>;

/** Listens at a machine's S3 and console addresses, and hands each connection to a node. It copies no bytes. */
export class Gateway {
  private readonly supervisor: Supervisor;
  private readonly servingCount: number;
  private readonly services: Services;
  /** Connections that a node has not taken yet. */
  private readonly waiting: ReadonlyMap<Child, Set<Socket>>;
  private handedCount = 0;
  private opening: Promise<void> | undefined;

  /** `servingCount`: how many nodes get S3 connections. */
  constructor(supervisor: Supervisor, services: Services, servingCount = SERVING_MAX_COUNT) {
    this.servingCount = servingCount;
    this.supervisor = supervisor;
    this.services = services;
    this.waiting = new Map(supervisor.children.map((child) => [child, new Set()]));
  }

  /**
   * The ports close when the supervisor stops. `onListening` is called when both are bound, and new connections wait for it.
   * Rejects with BAD_CONFIG.
   */
  async open(addresses: Addresses, onListening?: () => Promise<void>): Promise<void> {
    const { clock, log } = this.services;
    const { children, stopping } = this.supervisor;
    while (!stopping.aborted && !this.supervisor.hasServed) await clock.sleep(20);
    if (stopping.aborted) return;
    await this.listen("main", addresses);
    const areReady = () => children.every(({ report, hasFailed }) => hasFailed || report?.isHealthy);
    const endMs = clock.nowMs() + OPEN_WITHIN_MS;
    while (!stopping.aborted && !areReady() && clock.nowMs() < endMs) await clock.sleep(50);
    if (stopping.aborted) return;
    const port = await this.listen("s3", addresses);
    this.opening = onListening?.();
    await this.opening;
    log.info({}, `${children.filter(({ report }) => report).length} nodes serve S3 at the port ${port}`);
  }

  /** Closes the connections that a node did not take before it ended. */
  release(child: Child): void {
    for (const socket of this.waiting.get(child) ?? []) socket.destroy();
    this.waiting.get(child)?.clear();
  }

  private async listen(api: Api, addresses: Addresses): Promise<number> {
    const server = createServer({ pauseOnConnect: true, noDelay: true }, async (socket) => {
      socket.on("error", () => undefined);
      await Promise.allSettled([this.opening]);
      this.hand(api, socket);
    });
    await once(server.listen({ ...addresses[api], signal: this.supervisor.stopping }), "listening").catch((error) => {
      throw cannotStart(`${messageOf(error)}. Choose another ${FLAGS[api]}`);
    });
    server.on("error", (err) => this.services.log.warn({ err }, `could not accept a connection: ${err.message}`));
    return (server.address() as AddressInfo).port;
  }

  /**
   * The first healthy nodes share S3. The console address is also the first node's own, so that node keeps it
   * while its drive works. A node that is short of space, unhealthy or unresponsive gets connections only if all are.
   */
  private choose(api: Api): Child | undefined {
    const { children } = this.supervisor;
    const running = children.filter((child) => child.report && this.waiting.get(child)!.size < WAITING_MAX_COUNT);
    const responsive = running.filter((child) => this.supervisor.isResponsive(child));
    const intact = responsive.filter(({ report }) => !report?.hasDriveFailed);
    const working = intact.filter(({ report }) => !report?.isCatchingUp);
    const healthy = working.filter(({ report }) => report?.isHealthy);
    const roomy = healthy.filter(({ report }) => !report?.isShortOfSpace);
    const best = [roomy, healthy, working, intact, responsive].find(({ length }) => length > 0) ?? running;
    if (api === "s3") return best[this.handedCount++ % Math.min(best.length, this.servingCount)];
    return working[0] === children[0] ? working[0] : best[0];
  }

  private hand(api: Api, socket: Socket): void {
    const child = this.choose(api);
    const first = this.supervisor.children[0] as Child;
    if (!child) {
      socket.destroy();
      return;
    }
    const firstNode = first.report
      ? { port: first.report.port, isResponsive: this.supervisor.isResponsive(first) }
      : null;
    this.waiting.get(child)?.add(socket);
    // With `keepOpen`, this process closes its side itself, also if the node dies before it has taken the connection.
    child.process?.send({ kind: "connection", api, firstNode } satisfies Handover, socket, { keepOpen: true }, () => {
      this.waiting.get(child)?.delete(socket);
      socket.destroy();
    });
  }
}
