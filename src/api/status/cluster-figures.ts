/** The gauges that are the same on all nodes, and take a request to each of them. */

import { untilAny, withTimeout } from "../../core/async/deadlines.ts";
import { reused } from "../../core/async/reused.ts";
import { CaskError } from "../../core/errors.ts";
import { FIRST_KEY } from "../../core/key-range.ts";
import { PEER_ASK_TIMEOUT_MS, SMALL_CLUSTER_MAX_COUNT } from "../../core/limits.ts";
import type { ViewNode } from "../../dht/cluster/cluster-view.ts";
import { FIGURES_MESSAGE, type Figures } from "../schemas/figures.ts";
import type { StatusContext } from "../serving/context.ts";
import { clusterSpaceOf } from "./capacity.ts";
import { assessHealth, SEVERITY } from "./health/health.ts";
import { measureHealth } from "./snapshot.ts";
import { readObjectSizes } from "./space.ts";
import type { Survey } from "./survey.ts";

/** Scrapes share a measurement for this time. */
export const HEALTH_MAX_AGE_MS = 5_000;

/** The space also takes queries of the metadata. */
const SPACE_MAX_AGE_MS = 60_000;

/** Only so many nodes ever measure a large cluster: if all did when the first is overloaded, so would they be. */
const REPORTERS_COUNT = 3;

/** After a reporter has failed, the next one is asked for this time. */
const PASSED_OVER_MS = 60_000;

/** After this time, another node gets the previous figures. A silent node delays a survey by a second. */
const REPORT_WAIT_MS = 1_200;
const PREVIOUS_MAX_AGE_MS = 120_000;

/**
 * If each node of a large cluster measured for itself, a round of scrapes would grow with the square of the nodes. So
 * one node is the reporter, and the others ask it. If it fails, that scrape lacks these gauges.
 */
export class ClusterFigures {
  private readonly context: StatusContext;
  private readonly measured: () => Promise<Figures | null>;
  private readonly spaceOf;
  private asking: Promise<Figures | null> | undefined;
  private last = { figures: null as Figures | null, atMs: Number.NEGATIVE_INFINITY };
  /** When each reporter last failed, by UUID. */
  private readonly failedMs = new Map<string, number>();

  constructor(context: StatusContext) {
    this.context = context;
    this.measured = reused(context.clock, HEALTH_MAX_AGE_MS, () => this.measure());
    this.spaceOf = reused(context.clock, SPACE_MAX_AGE_MS, async (survey: Survey) =>
      clusterSpaceOf(survey, await readObjectSizes(context)),
    );
  }

  /** The gauges of one scrape share a request. Never rejects. */
  read(): Promise<Figures | null> {
    const reporter = this.asking ? undefined : this.reporter();
    if (reporter) {
      this.asking = this.ask(reporter).finally(() => {
        this.asking = undefined;
      });
    }
    return this.asking ?? this.measured();
  }

  /** Answers another node. While a measurement takes long, that gets the previous one. */
  async report(): Promise<Figures> {
    const { replicator, clock } = this.context;
    if (!replicator.provides("completeCopy")) throw new CaskError("DONT_KNOW", "this node is fetching the metadata");
    const measuring = this.measured().then((measured) => {
      this.last = { figures: measured, atMs: clock.nowMs() };
    });
    await untilAny(clock, REPORT_WAIT_MS, [measuring], () => false);
    const isRecent = clock.nowMs() < this.last.atMs + PREVIOUS_MAX_AGE_MS;
    return (isRecent && this.last.figures) || { notices: {}, space: null, blobs: null };
  }

  /** Returns nothing if this node must measure. */
  private reporter(): ViewNode | undefined {
    const { cluster, clock } = this.context;
    const view = cluster.view();
    if (view.nodes.length <= SMALL_CLUSTER_MAX_COUNT) return undefined;
    // Nodes that know no epochs make no reports either.
    const isAble = ({ uuid, suspect }: ViewNode) =>
      uuid === view.self || (!suspect && cluster.member(uuid)?.nodeInfo.epoch !== undefined);
    const reporters = view.order(FIRST_KEY).filter(isAble).slice(0, REPORTERS_COUNT);
    const sinceMs = clock.nowMs() - PASSED_OVER_MS;
    const failedMsOf = ({ uuid }: ViewNode) => Math.max(this.failedMs.get(uuid) ?? sinceMs, sinceMs);
    const [next] = reporters.sort((a, b) => failedMsOf(a) - failedMsOf(b));
    return next === view.ownNode ? undefined : next;
  }

  private async ask({ uuid, peer }: ViewNode): Promise<Figures | null> {
    const { clock, log } = this.context;
    if (!peer.member) return null;
    const late = () => new CaskError("PEER_SLOW", `no figures within ${PEER_ASK_TIMEOUT_MS} ms`);
    try {
      return await withTimeout(clock, PEER_ASK_TIMEOUT_MS, peer.member.ask(FIGURES_MESSAGE, { figures: true }), late);
    } catch (error) {
      log.debug({ err: error }, `got no figures of the cluster from ${uuid}`);
      this.failedMs.set(uuid, clock.nowMs());
      return null;
    }
  }

  private async measure(): Promise<Figures> {
    const { context } = this;
    const [facts, blobs] = await Promise.all([measureHealth(context).catch(() => null), context.blobCounter.sums()]);
    const space = facts && context.replicator.provides("completeCopy") ? await this.spaceOf(facts.survey) : null;
    const notices = facts ? assessHealth({ ...facts, space: space ?? undefined }).notices : [];
    // Of several notices with one code, the most severe must come last.
    const severities = notices.toReversed().map(({ code, level }) => [code, SEVERITY[level]]);
    return { notices: Object.fromEntries(severities), space, blobs };
  }
}
