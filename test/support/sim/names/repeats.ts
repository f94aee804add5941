import type { Random } from "../../../../src/core/random.ts";
import type { NodeRun } from "../node-run.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import type { SimCluster } from "../sim-cluster.ts";
import type { Change } from "./history.ts";
import { type Reply, replyTo } from "./requests.ts";

/** After the first try, as the SDKs of S3 do. */
const REPEATS_MAX_COUNT = 3;
const FIRST_WAIT_MS = 100;

/** A client that receives no response for this time closes the connection. */
const PATIENCE_MS = 10_000;

export interface RepeatedRequest<T> {
  readonly what: string;
  readonly send: (run: NodeRun) => Promise<T>;
  /** The change that the request makes, if it makes one. */
  readonly change?: Change;
  /** Whether another node carries out the change for the one that was asked. */
  readonly isForwarded?: boolean;
}

/** Clients that repeat failed requests, sometimes through another node. */
export class RepeatingClients {
  private readonly cluster: SimCluster;
  private readonly random: Random;

  private readonly maxRepeats: number;

  constructor(cluster: SimCluster, random: Random, repeats: boolean) {
    this.cluster = cluster;
    this.random = random;
    this.maxRepeats = repeats ? REPEATS_MAX_COUNT : 0;
  }

  /** Returns a running node, which may be suspended. */
  anyNode(): NodeRun | undefined {
    const runs = this.cluster.running();
    return runs[Math.floor(this.random.next() * runs.length)];
  }

  /** Resolves with the last reply. A function makes a request of its own for each try. */
  async request<T>(
    first: NodeRun,
    request: RepeatedRequest<T> | (() => RepeatedRequest<T>),
  ): Promise<Reply<T> & { readonly run: NodeRun }> {
    const repeats = Math.floor(this.random.next() * (this.maxRepeats + 1));
    const staysThere = this.random.next() < 0.6;
    let run = first;
    for (let i = 0; ; i++) {
      const reply = await this.once(run, typeof request === "function" ? request() : request);
      if (reply.kind !== "unknown" || i >= repeats) return { ...reply, run };
      await this.wait(FIRST_WAIT_MS * 2 ** i * (0.5 + this.random.next()));
      if (!staysThere || !run.ready) run = this.anyNode() ?? run;
    }
  }

  async once<T>(run: NodeRun, { what, send, change, isForwarded = false }: RepeatedRequest<T>): Promise<Reply<T>> {
    const { cluster } = this;
    if (!run.ready) return { kind: "unknown", code: "refused connection" };
    change?.tryBegins();
    if (change) {
      change.isDatedAhead ||= this.mayDateAhead(run, isForwarded);
      change.hasMetLostList ||= cluster
        .running()
        .some(({ objects }) => !objects.metadataStatus.provides("completeCopy"));
    }
    const lost = run.ended.then((): Reply<T> => ({ kind: "unknown", code: "lost connection" }));
    const sent = Promise.race([replyTo(() => send(run)), lost]);
    // The node goes on with the request after its client has given up.
    void sent.then(({ kind }) => change?.tryEnded(cluster.time.nowMs, isForwarded && kind === "unknown"));
    const late = this.wait(PATIENCE_MS).then((): Reply<T> => ({ kind: "unknown", code: "no response" }));
    const reply = await Promise.race([sent, late]);
    if (change) change.isDatedAhead ||= this.mayDateAhead(run, isForwarded);
    if (change && reply.kind === "done") change.acknowledgedMs = Math.min(change.acknowledgedMs, cluster.time.nowMs);
    const code = reply.kind === "done" ? "done" : reply.code;
    cluster.count(`${what.split(" ", 2).join(" ")}: ${code}`);
    cluster.say(`${what} at ${run.uuid}: ${code}`);
    return reply;
  }

  /** A node that knows too few clocks can't know which one is right, and takes the later time. */
  private mayDateAhead(run: NodeRun, isForwarded: boolean): boolean {
    const limitMs = WALL_START_MS + this.cluster.time.nowMs + 60_000;
    const isAhead = ({ clusterClock }: NodeRun) =>
      clusterClock.wallMs() > limitMs && (clusterClock.certainMs() ?? 0) < limitMs;
    return (isForwarded ? this.cluster.running() : [run]).some(isAhead);
  }

  wait(ms: number): Promise<void> {
    const { time } = this.cluster;
    return new Promise((resolve) => {
      time.at(time.nowMs + ms, resolve);
    });
  }
}
