import { withTimeout } from "../../core/async/deadlines.ts";
import { CaskError, PeerRefusal } from "../../core/errors.ts";
import type { ViewNode } from "../../dht/cluster/cluster-view.ts";
import type { NodeInfo } from "../../dht/peer/protocol.ts";
import { failureDomainOf } from "../../dht/placement/failure-domains.ts";
import type { NodeOverview, NodeReport, OverviewRequest } from "../schemas/overview.ts";
import { OVERVIEW_MESSAGE } from "../schemas/overview.ts";
import type { StatusContext } from "../serving/context.ts";
import { auditStateOf, type Cutoff, coverageOf, type TimedAges } from "./coverage.ts";
import type { ClusterState, NodeState } from "./impact.ts";
import { type Machine, machinesOf } from "./machines.ts";
import { ownReport } from "./report.ts";

/** A node that takes longer to report counts as down. */
const ASK_TIMEOUT_MS = 1_000;

/**
 * Delays in the network make an audit seem to have begun earlier than it did. One that began right at the cutoff might
 * therefore not count, and the node would list its storage twice.
 */
const AUDIT_MARGIN_MS = 250;

/** A node that has announced no spread this long after its start may have no room for it in its gossip metadata. */
const SPREAD_WAIT_MS = 60_000;

/** The state of the cluster, as all live nodes have just reported it. */
export interface Survey extends ClusterState {
  readonly machines: readonly Machine[];
  /** The nodes' reports by UUID. */
  readonly reports: ReadonlyMap<string, NodeReport>;
  /** The overviews of the other nodes that responded, by UUID. */
  readonly overviews: ReadonlyMap<string, NodeOverview>;
  /** The errors of the nodes that could not read their metadata to make an overview, by UUID. They count as down. */
  readonly driveErrors: ReadonlyMap<string, string>;
}

interface Answer extends Pick<TimedAges, "askedMs" | "answeredMs"> {
  readonly uuid: string;
  readonly overview: NodeOverview;
}

interface DriveError {
  readonly uuid: string;
  readonly message: string;
}

/** The cutoff for a question about the present. */
export function cutoffNow({ clock }: StatusContext): Cutoff {
  return { atMs: clock.nowMs(), needsComparison: false };
}

export async function takeSurvey(context: StatusContext, cutoff = cutoffNow(context)): Promise<Survey> {
  const { cluster, replicator, clock } = context;
  const asking = Promise.all(cluster.view().nodes.map((node) => ask(context, node)));
  const comparing = replicator.lagging(cutoff.atMs, ASK_TIMEOUT_MS);
  const [replies, lagging] = await Promise.all([asking, comparing, context.writes.testDrive()]);
  const answers = replies.flat().filter((reply) => "overview" in reply);
  const failures = replies.flat().filter((reply) => "message" in reply);
  const overviews = new Map(answers.map(({ uuid, overview }) => [uuid, overview]));
  const driveErrors = new Map(failures.map(({ uuid, message }) => [uuid, message]));
  const askedMs = clock.nowMs();
  const { report: own } = ownReport(context);
  const ages = new Map<string, TimedAges>([[cluster.uuid, { ...own.health, askedMs, answeredMs: clock.nowMs() }]]);
  for (const { uuid, overview, ...times } of answers) {
    ages.set(uuid, { ...overview.report.health, ...times });
  }
  const reports = new Map<string, NodeReport>([[cluster.uuid, own]]);
  for (const [uuid, { report }] of overviews) reports.set(uuid, report);
  const infos = [cluster.nodeInfo(), ...cluster.members().map(({ nodeInfo }) => nodeInfo)];
  const { learners } = replicator.status();
  const nodes = infos.map((info) => {
    const report = reports.get(info.uuid);
    const backlog = backlogOf(report, lagging.includes(info.uuid));
    const ownAges = ages.get(info.uuid);
    const audit = ownAges && auditStateOf(ownAges, cutoff);
    const assumed = { ...assumedState(context, info, learners), backlog, audit };
    if (!report) return assumed;
    // Gossip must have delivered the spread, because it is needed when that node is down.
    const isOmitted = !info.spread && context.clock.wallMs() > info.started_ms + SPREAD_WAIT_MS;
    const isCaughtUp =
      report.state.isCaughtUp && report.ring === own.ring && (report.spread === info.spread || isOmitted);
    const coverage = ownAges && coverageOf(ownAges, [...ages.values()], cutoff);
    const isClosed = report.health.unready.some(({ code }) => code === "closed");
    return { ...assumed, ...report.state, ...coverage, isUp: true, isClosed, isCaughtUp, spread: report.spread };
  });
  const { replication, writeQuorum, leastReplicas } = cluster.view();
  const { needsMajority, staleReads } = replicator;
  const settings = { replication, writeQuorum, leastReplicas, needsMajority, staleReads };
  return {
    nodes,
    ...settings,
    ...votingOf(own, reports),
    machines: machinesOf(infos),
    reports,
    overviews,
    driveErrors,
  };
}

function backlogOf(report: NodeReport | undefined, isLagging: boolean): NodeState["backlog"] {
  if (report?.health.unready.some(({ code }) => code === "fetching_metadata")) return "present";
  return isLagging ? "unknown" : undefined;
}

/** Asks the nodes whose watermark is behind to compare their replicas now, so that a later survey knows more. */
export function requestComparisons(context: StatusContext, { nodes }: Survey): void {
  // A node that has not caught up compares at short intervals anyway.
  for (const { uuid } of nodes.filter(({ isCaughtUp, isBehindCutoff }) => isCaughtUp && isBehindCutoff)) {
    sendRequest(context, uuid, { compare: true });
  }
}

/** Asks the nodes to audit their storage, unless they have done so since the cutoff. */
export function requestAudits(context: StatusContext, { nodes }: Survey, cutoff: Cutoff): void {
  if (context.clock.nowMs() < cutoff.atMs + AUDIT_MARGIN_MS) return;
  for (const { uuid, audit } of nodes) if (audit === "due") sendRequest(context, uuid, { audit: true });
}

/** Starts what a survey has asked this node for. */
export function followRequest({ antiEntropy }: StatusContext, { compare, audit }: OverviewRequest): void {
  if (compare) antiEntropy.compareNow();
  if (audit) antiEntropy.audit.request();
}

function sendRequest(context: StatusContext, uuid: string, request: OverviewRequest): void {
  const { cluster, log } = context;
  if (uuid === cluster.uuid) followRequest(context, request);
  const member = cluster.view().node(uuid)?.peer.member;
  member?.ask(OVERVIEW_MESSAGE, request).catch((error: unknown) => {
    log.debug({ err: error }, `could not ask ${uuid} to check its replicas`);
  });
}

/** Voters do the counting for all nodes. Where they differ, the worst case holds. */
function votingOf(own: NodeReport, reports: ReadonlyMap<string, NodeReport>) {
  const ofVoters = [...reports.values()].filter(({ state }) => state.hasMetadata && !state.isLearner);
  const views = (ofVoters.length > 0 ? ofVoters : [own]).map(({ voting }) => voting);
  const voters = [...new Set(views.flatMap((view) => view.voters))];
  const quorum = Math.max(...views.map((view) => view.quorum));
  const leastQuorum = Math.min(...views.map((view) => view.leastQuorum));
  const isQuorumRising = leastQuorum < quorum && voters.every((uuid) => reports.get(uuid)?.voting.quorum === quorum);
  const areVotersChanging =
    isQuorumRising || views.some((view) => view.isChanging || view.voters.length < voters.length);
  return { voters, quorum, leastQuorum, areVotersChanging };
}

/** Returns the state to assume for a node that sends no report: it is down, or a Go node. */
function assumedState({ cluster }: StatusContext, info: NodeInfo, learners: readonly string[]): NodeState {
  const view = cluster.view();
  const { live, writeable, unaware, peer } = view.node(info.uuid) as ViewNode;
  return {
    uuid: info.uuid,
    zone: info.zone,
    domain: failureDomainOf(info),
    isUp: live && peer.isGo === true,
    acceptsBlobs: writeable,
    isFailing: !writeable && !info.draining,
    isRebuilding: info.incomplete || unaware,
    hasMetadata: true,
    isLearner: learners.includes(info.uuid) || peer.isGo === true,
    isDraining: info.draining,
    isDrained: info.drained === true,
    isCaughtUp: false,
    spread: info.spread,
  };
}

/** Returns nothing for a node that is down or silent. */
async function ask({ clock, log }: StatusContext, { uuid, live, peer }: ViewNode): Promise<(Answer | DriveError)[]> {
  if (!live || !peer.member) return [];
  const late = () => new CaskError("PEER_SLOW", `no overview within ${ASK_TIMEOUT_MS} ms`);
  try {
    const askedMs = clock.nowMs();
    const overview = await withTimeout(clock, ASK_TIMEOUT_MS, peer.member.ask(OVERVIEW_MESSAGE, {}), late);
    return [{ uuid, overview, askedMs, answeredMs: clock.nowMs() }];
  } catch (error) {
    log.debug({ err: error }, `got no overview from ${uuid}`);
    const isFromDrive = error instanceof PeerRefusal && ["CORRUPT", "STORAGE_FAILED"].includes(error.peerCode);
    return isFromDrive ? [{ uuid, message: error.message }] : [];
  }
}
