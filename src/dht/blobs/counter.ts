import { withTimeout } from "../../core/async/deadlines.ts";
import { Pacer } from "../../core/async/steps.ts";
import { messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { SampleAnswer, SampleReport } from "../peer/sample-protocol.ts";
import { doubtAbout, notJoined, unreliableNodes } from "./all-keys.ts";
import type { OwnSample } from "./own-sample.ts";
import { Sample } from "./sample.ts";

/** A count serves for this many times as long as it took, but for no more than AGE_MAX_MS. */
const AGE_FACTOR = 50;
const AGE_MAX_MS = 60_000;

/** After this time, a caller gets the previous result, and the count goes on for the next one. */
const WAIT_MAX_MS = 1_000;

/** The standalone blobs of the cluster, without replicas. */
export interface BlobTotals {
  readonly count: number;
  readonly bytes: number;
  /** Whether the figures are extrapolated from a sample. */
  readonly estimated: boolean;
}

export interface BlobCounterOptions extends Services {
  readonly view: () => ClusterView;
  /** Returns the UUIDs of the nodes that have a new disk or have lost blobs, and are not refilled yet. */
  readonly rebuilding: () => readonly string[];
  readonly ownSample: Pick<OwnSample, "answer" | "stop">;
}

/** Counts the standalone blobs when somebody asks, by merging the samples of all nodes. */
export class BlobCounter {
  private readonly options: BlobCounterOptions;
  private readonly stopping = new AbortController();
  private last: BlobTotals | null = null;
  private validUntilMs = Number.NEGATIVE_INFINITY;
  private renewal: Promise<void> | undefined;

  constructor(options: BlobCounterOptions) {
    this.options = options;
  }

  /** Returns null until the first count has ended, and while too few nodes respond. Never rejects. */
  async totals(): Promise<BlobTotals | null> {
    const { clock } = this.options;
    if (clock.nowMs() >= this.validUntilMs) {
      this.renewal ??= withTimeout(clock, WAIT_MAX_MS, this.renew(), () => new Error("slow")).catch(() => undefined);
      await this.renewal;
    }
    return this.last;
  }

  stop(): void {
    this.stopping.abort(new Error("stopped"));
    this.options.ownSample.stop();
  }

  private async renew(): Promise<void> {
    const { clock, log } = this.options;
    const begunMs = clock.nowMs();
    this.last = await this.count(this.stopping.signal).catch((error: unknown) => {
      log.debug({ err: error }, "could not count the blobs");
      return null;
    });
    const endedMs = clock.nowMs();
    if (this.last) this.validUntilMs = endedMs + Math.min(AGE_MAX_MS, AGE_FACTOR * (endedMs - begunMs));
    this.renewal = undefined;
  }

  /** Counts now, however long that takes. Rejects with DONT_KNOW if too few nodes respond. */
  async count(signal: AbortSignal): Promise<BlobTotals> {
    const reports = await this.collectReports(signal);
    const sample = Sample.commonTo(reports);
    const pacer = new Pacer(this.options.clock, signal);
    for (const [key, sizeBytes] of reports.flatMap(({ blobs }) => blobs)) {
      if (pacer.mustPause()) await pacer.pause();
      sample.add(key, sizeBytes);
    }
    let count = 0;
    let bytes = 0;
    for (const sizeBytes of sample.sizes.values()) {
      count += sample.weightOf(sizeBytes);
      bytes += sample.weightOf(sizeBytes) * sizeBytes;
    }
    return { count, bytes, estimated: sample.halvings.some((halvings) => halvings > 0) };
  }

  /** Waits for the nodes that are still counting, unless the others have each acknowledged blob. */
  private async collectReports(signal: AbortSignal): Promise<SampleReport[]> {
    const view = this.options.view();
    if (!view.joined) throw notJoined();
    const silent = unreliableNodes(view, this.options.rebuilding());
    const reports: SampleReport[] = [];
    const pending = new Set(view.nodes.filter(({ live }) => live));
    for (;;) {
      signal.throwIfAborted();
      const asks = [...pending].map(async (node) => {
        try {
          const answer = await this.ask(node, view, signal);
          if (answer === "counting") return;
          reports.push(answer);
        } catch (error) {
          silent.set(node.baseUrl, messageOf(error));
        }
        pending.delete(node);
      });
      await Promise.all(asks);
      const doubt = doubtAbout(silent, view);
      if (doubt) throw doubt;
      if (pending.size === 0 || silent.size + pending.size < view.leastReplicas) return reports;
    }
  }

  private async ask(node: ViewNode, view: ClusterView, signal: AbortSignal): Promise<SampleAnswer> {
    if (node.uuid === view.self) return this.options.ownSample.answer();
    if (!node.peer.sample) throw new Error("it can't count its blobs");
    return node.peer.sample(signal);
  }
}
