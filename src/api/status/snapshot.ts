import { CaskError } from "../../core/errors.ts";
import type { BlobTotals } from "../../dht/peer/sample-protocol.ts";
import { DISK_STALL_MS } from "../../dht/replica/write-state.ts";
import type { BucketTotals } from "../../model/metadata/store/lists.ts";
import type { EndedTotals } from "../../model/metadata/store/versions/space.ts";
import type { NodeOverview, OverviewRequest } from "../schemas/overview.ts";
import type { ClusterSpace } from "../schemas/status.ts";
import type { StatusContext } from "../serving/context.ts";
import type { Traffic } from "../serving/traffic.ts";
import { clusterSpaceOf } from "./capacity.ts";
import type { Cutoff } from "./coverage.ts";
import { ownNotices } from "./health/node-notices.ts";
import { awaitsAudit } from "./impact.ts";
import { ownReport } from "./report.ts";
import { objectSizesOf } from "./space.ts";
import { isFetchingMetadata, type MemberStatus, nameOf, type Status, statusJson } from "./status.ts";
import { cutoffNow, followRequest, requestAudits, requestComparisons, type Survey, takeSurvey } from "./survey.ts";

const RETRY_MS = 250;

const DRIVE_TEST_WAIT_MS = DISK_STALL_MS + 1_000;

const COMPARISON_WAIT_MS = 3_000;

export interface ShownNode {
  readonly uuid: string;
  readonly name: string;
  readonly baseUrl: string;
  readonly zone: string | null;
  readonly isSelf: boolean;
  /** Null if the node did not respond, or has another version. */
  readonly overview: NodeOverview | null;
}

/** The measurements from which `assessHealth` derives its result. */
export interface HealthFacts {
  readonly status: Status;
  readonly survey: Survey;
  readonly nodes: readonly ShownNode[];
  /** The cluster's capacity. It is missing until this node has all metadata. */
  readonly space?: ClusterSpace | undefined;
  /** The nodes whose test write was still running when `measureConclusively` stopped waiting. */
  readonly untestedDrives?: readonly string[];
}

/** Everything that the dashboard and `cask status` show at one moment. */
export interface ClusterSnapshot extends HealthFacts {
  readonly buckets: readonly BucketTotals[];
  readonly ended?: EndedTotals | undefined;
  /** The standalone blobs, or null if they could not be counted. */
  readonly blobs?: BlobTotals | null;
}

/**
 * Runs `report`, which reads the metadata. If that fails and the drive fails too, this rejects with the drive's error.
 * SQLite's own error would mislead: it usually calls the database damaged, which a node repairs by itself.
 */
export async function blamingDrive<T>({ writes, cluster }: StatusContext, report: () => T | Promise<T>): Promise<T> {
  try {
    return await report();
  } catch (error) {
    await writes.testDrive();
    if (!writes.isFailing) throw error;
    throw new CaskError("STORAGE_FAILED", `the drive of ${nameOf(cluster.uuid)} has failed: ${writes.reason}`, error);
  }
}

/** Collects the state of all live nodes. */
export function takeSnapshot(context: StatusContext): Promise<ClusterSnapshot> {
  return blamingDrive(context, () => withTotals(context, measureHealth(context)));
}

/** Like `takeSnapshot`, for callers that may ask only once. For `waitedMs`, see `StatusOfAll.recovering`. */
export function takeConclusiveSnapshot(context: StatusContext, waitedMs?: number): Promise<ClusterSnapshot> {
  return blamingDrive(context, () => withTotals(context, measureConclusively(context, waitedMs)));
}

async function withTotals(context: StatusContext, measuring: Promise<HealthFacts>): Promise<ClusterSnapshot> {
  const [facts, blobs] = await Promise.all([measuring, context.blobCounter.totals()]);
  const buckets = context.objects.buckets.totals();
  const ended = isFetchingMetadata(facts.status) ? undefined : await context.objects.buckets.endedTotals();
  return {
    ...facts,
    buckets,
    ended,
    blobs,
    space: ended && clusterSpaceOf(facts.survey, objectSizesOf(buckets, ended)),
  };
}

/**
 * Waits for tests of drives, because one that hangs looks healthy at first, and for the audits and comparisons that it
 * has requested.
 */
export async function measureConclusively(context: StatusContext, waitedMs?: number): Promise<HealthFacts> {
  const { clock } = context;
  const begunMs = clock.nowMs();
  const cutoff: Cutoff = { atMs: begunMs - (waitedMs ?? 0), needsComparison: waitedMs !== undefined };
  let untestedDrives: readonly string[] | undefined;
  for (;;) {
    const facts = await measureHealth(context, cutoff);
    const { reports, nodes } = facts.survey;
    const testing = [...reports].flatMap(([uuid, { isTestingDrive }]) => (isTestingDrive ? uuid : []));
    const isTesting = testing.length > 0;
    // A node that lacks CPU time gives its drive longer than this function waits.
    untestedDrives = (untestedDrives ?? testing).filter((uuid) => reports.get(uuid)?.isTestingDrive ?? true);
    const isComparing =
      nodes.every(({ isCaughtUp }) => isCaughtUp) &&
      nodes.some(({ isBehindCutoff, isUp, backlog }) => isBehindCutoff || (isUp && backlog === "unknown"));
    const isChecking = isComparing || nodes.some(awaitsAudit);
    const patienceMs = Math.max(isTesting ? DRIVE_TEST_WAIT_MS : 0, isChecking ? COMPARISON_WAIT_MS : 0);
    if (clock.nowMs() >= begunMs + patienceMs) return { ...facts, untestedDrives };
    await clock.sleep(RETRY_MS);
  }
}

/** Asks all live nodes. It leaves out `space`, which takes queries of the metadata. */
export async function measureHealth(context: StatusContext, cutoff = cutoffNow(context)): Promise<HealthFacts> {
  const survey = await takeSurvey(context, cutoff);
  requestComparisons(context, survey);
  requestAudits(context, survey, cutoff);
  const status = statusJson(context);
  const { node, members } = status;
  const own = {
    ...shown(node),
    isSelf: true,
    overview: { ...overviewOf(status, context.traffic), ...ownReport(context) },
  };
  const others = members
    .filter(({ state }) => state !== "left")
    .map((member) => shownMember(member, survey.overviews.get(member.uuid) ?? null));
  const nodes = [own, ...others].sort((a, b) => (a.name < b.name ? -1 : 1));
  // Gossip leaves out the commit, and rounds the free space down to whole GiB.
  const built = members.map((member) => {
    const overview = survey.overviews.get(member.uuid);
    return {
      ...member,
      version: overview?.version ?? member.version,
      free_bytes: overview?.freeBytes ?? member.free_bytes,
    };
  });
  return { status: { ...status, members: built }, survey, nodes };
}

/** Answers the survey of another node. */
export async function answerOverview(context: StatusContext, request: OverviewRequest): Promise<NodeOverview> {
  followRequest(context, request);
  await context.writes.testDrive();
  return blamingDrive(context, () => ({ ...overviewOf(statusJson(context), context.traffic), ...ownReport(context) }));
}

/** What this node tells the dashboards of others about itself. */
export function overviewOf(status: Status, traffic: Traffic): Omit<NodeOverview, "report"> {
  const { node, repair } = status;
  const { done, waiting, retries, seconds_left } = repair.repair;
  const { visited, of, secondsLeft, lastPassAgeSeconds, dueSeconds } = repair.scrub;
  return {
    version: node.version,
    freeBytes: node.free_bytes,
    totalBytes: node.total_bytes,
    ...(node.backend === "s3" && { isInBucket: true }),
    storedBytes: repair.scrub.storedBytes,
    replicas: repair.inventory.keys,
    repair: { done, of: done + waiting + retries, secondsLeft: seconds_left },
    scrub: { done: visited, of: Math.max(visited, of ?? 0), secondsLeft, lastPassAgeSeconds, dueSeconds },
    traffic: traffic.lastHour(),
    notices: ownNotices(status),
  };
}

export function shownMember(member: MemberStatus, overview: NodeOverview | null): ShownNode {
  return { ...shown(member), isSelf: false, overview };
}

function shown({ uuid, base_url, zone }: Pick<Status["node"], "uuid" | "base_url" | "zone">) {
  return { uuid, name: nameOf(uuid), baseUrl: base_url, zone };
}
