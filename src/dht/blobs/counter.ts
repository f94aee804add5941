import { withTimeout } from "../../core/async/deadlines.ts";
import { Pacer } from "../../core/async/steps.ts";
import { messageOf } from "../../core/errors.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { BlobShare, BlobTotals, SampleAnswer, SampleReport } from "../peer/sample-protocol.ts";
import { doubtAbout, notJoined, unreliableNodes } from "./all-keys.ts";
import type { OwnSample } from "./own-sample.ts";
import { Sample } from "./sample.ts";

/** A count serves for this many times as long as it took, but for no more than AGE_MAX_MS. */
const AGE_FACTOR = 50;
const AGE_MAX_MS = 60_000;

/** After this time, a caller gets the previous result, and the count goes on for the next one. */
const WAIT_MAX_MS = 1_000;

export interface BlobCounterOptions extends Services {
  readonly view: () => ClusterView;
  /** Returns the UUIDs of the nodes that have a new disk or have lost blobs, and are not refilled yet. */
  readonly rebuilding: () => readonly string[];
  readonly ownSample: Pick<OwnSample, "answer" | "stop">;
  readonly ownShare: (signal: AbortSignal) => Promise<BlobShare | null>;
}

/** Keeps the result of a count for a while. */
class LastCount {
  private readonly services: Services;
  private readonly count: () => Promise<BlobTotals>;
  private last: BlobTotals | null = null;
  private validUntilMs = Number.NEGATIVE_INFINITY;
  private renewal: Promise<void> | undefined;

  constructor(services: Services, count: () => Promise<BlobTotals>) {
    this.services = services;
    this.count = count;
  }

  async read(): Promise<BlobTotals | null> {
    const { clock } = this.services;
    if (clock.nowMs() >= this.validUntilMs) {
      this.renewal ??= withTimeout(clock, WAIT_MAX_MS, this.renew(), () => new Error("slow")).catch(() => undefined);
      await this.renewal;
    }
    return this.last;
  }

  private async renew(): Promise<void> {
    const { clock, log } = this.services;
    const begunMs = clock.nowMs();
    this.last = await this.count().catch((error: unknown) => {
      log.debug({ err: error }, "could not count the blobs");
      return null;
    });
    const endedMs = clock.nowMs();
    if (this.last) this.validUntilMs = endedMs + Math.min(AGE_MAX_MS, AGE_FACTOR * (endedMs - begunMs));
    this.renewal = undefined;
  }
}

/** Counts the standalone blobs when somebody asks. */
export class BlobCounter {
  private readonly options: BlobCounterOptions;
  private readonly stopping = new AbortController();
  private readonly merged: LastCount;
  private readonly added: LastCount;

  constructor(options: BlobCounterOptions) {
    this.options = options;
    const { signal } = this.stopping;
    this.merged = new LastCount(options, () => this.count(signal));
    this.added = new LastCount(options, async () => (await this.addShares(signal)) ?? this.count(signal));
  }

  /**
   * Merges the samples of all nodes. Returns null until the first count has ended, and while too few nodes respond.
   * Never rejects.
   */
  totals(): Promise<BlobTotals | null> {
    return this.merged.read();
  }

  /**
   * Like `totals`, for callers that ask all day. It adds up the shares of the nodes whenever that is possible, and then
   * misses an upload until its first owner has it.
   */
  sums(): Promise<BlobTotals | null> {
    return this.added.read();
  }

  stop(): void {
    this.stopping.abort(new Error("stopped"));
    this.options.ownSample.stop();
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
    return sample.totals();
  }

  /** Returns null unless each live node has a share, and all have divided the blobs alike. */
  private async addShares(signal: AbortSignal): Promise<BlobTotals | null> {
    const { view: current, rebuilding, ownShare } = this.options;
    const view = current();
    if (!view.joined || doubtAbout(unreliableNodes(view, rebuilding()), view)) return null;
    const own = await ownShare(signal);
    if (!own) return null;
    const others = view.nodes.filter((node) => node.live && node !== view.ownNode);
    const shares = await Promise.all(others.map(({ peer }) => peer.share?.(signal).catch(() => null)));
    let { count, bytes, estimated } = own;
    for (const share of shares) {
      if (share?.division !== own.division) return null;
      count += share.count;
      bytes += share.bytes;
      estimated ||= share.estimated;
    }
    return { count, bytes, estimated };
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
