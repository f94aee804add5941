import type { BlobTotals } from "../../blobs/counter.ts";
import type { Traffic } from "../../core/traffic.ts";
import type { BucketTotals } from "../../metadata/store/lists.ts";
import type { EndedTotals } from "../../metadata/store/versions/space.ts";
import type { NodeOverview } from "../../peer/overview-protocol.ts";
import type { ClusterSpace } from "../../protocol/status.ts";
import { DISK_STALL_MS } from "../../replica/write-state.ts";
import type { StatusContext } from "../../serving/context.ts";
import { clusterSpaceOf } from "../../serving/status/capacity.ts";
import { ownReport } from "../../serving/status/report.ts";
import { objectSizesOf } from "../../serving/status/space.ts";
import { type Status, statusJson } from "../../serving/status/status.ts";
import { type Survey, takeSurvey } from "../../serving/status/survey.ts";
import { hasName, isFetchingMetadata, ownNotices } from "./notices.ts";

const RETRY_MS = 500;

export interface ShownNode {
  readonly uuid: string;
  readonly name: string;
  readonly baseUrl: string;
  readonly zone: string | null;
  readonly isSelf: boolean;
  /** Null if the node did not respond, or has another version. */
  readonly overview: NodeOverview | null;
}

/** Everything that the dashboard shows at one moment. */
export interface DashboardSnapshot {
  readonly status: Status;
  readonly survey: Survey;
  readonly nodes: readonly ShownNode[];
  readonly buckets: readonly BucketTotals[];
  readonly ended?: EndedTotals | undefined;
  /** The standalone blobs, or null if they could not be counted. */
  readonly blobs?: BlobTotals | null;
  /** The cluster's capacity. It is missing until this node has all metadata. */
  readonly space?: ClusterSpace | undefined;
}

/** Like `takeSnapshot`, for callers that ask only once. A drive that hangs looks healthy until its test has timed out. */
export async function takeConclusiveSnapshot(context: StatusContext): Promise<DashboardSnapshot> {
  const { clock } = context;
  const endMs = clock.nowMs() + DISK_STALL_MS + 2 * RETRY_MS;
  for (;;) {
    const snapshot = await takeSnapshot(context);
    const isConclusive = [...snapshot.survey.reports.values()].every(({ isTestingDrive }) => !isTestingDrive);
    if (isConclusive || clock.nowMs() > endMs) return snapshot;
    await clock.sleep(RETRY_MS);
  }
}

/** Collects the dashboard's data from all live nodes. */
export async function takeSnapshot(context: StatusContext): Promise<DashboardSnapshot> {
  const status = statusJson(context);
  const [survey, blobs] = await Promise.all([takeSurvey(context), context.blobCounter.totals()]);
  const { node, members } = status;
  const own = {
    ...shown(node),
    isSelf: true,
    overview: { ...overviewOf(status, context.traffic), ...ownReport(context) },
  };
  const others = members
    .filter(({ state }) => state !== "left")
    .map((member) => ({
      ...shown(member),
      isSelf: false,
      overview: survey.overviews.get(member.uuid) ?? null,
    }));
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
  const buckets = context.objects.buckets.totals();
  const ended = isFetchingMetadata(status) ? undefined : await context.objects.buckets.endedTotals();
  return {
    status: { ...status, members: built },
    survey,
    nodes,
    buckets,
    ended,
    blobs,
    space: ended && clusterSpaceOf(survey, objectSizesOf(buckets, ended)),
  };
}

/** What this node tells the dashboards of others about itself. */
export function overviewOf(status: Status, traffic: Traffic): NodeOverview {
  const { node, repair } = status;
  const { done, waiting, retries, seconds_left } = repair.repair;
  const { visited, of, secondsLeft } = repair.scrub;
  return {
    version: node.version,
    freeBytes: node.free_bytes,
    totalBytes: node.total_bytes,
    storedBytes: repair.scrub.storedBytes,
    replicas: repair.inventory.keys,
    repair: { done, of: done + waiting + retries, secondsLeft: seconds_left },
    scrub: { done: visited, of: Math.max(visited, of ?? 0), secondsLeft },
    traffic: traffic.lastHour(),
    notices: ownNotices(status),
  };
}

function shown({ uuid, base_url, zone }: Pick<Status["node"], "uuid" | "base_url" | "zone">) {
  return { uuid, name: nameOf(uuid), baseUrl: base_url, zone };
}

/**
 * Returns a node's display name: CASK_UUID if a person chose it, or else the beginning that `cask status` shows too.
 */
export function nameOf(uuid: string): string {
  return hasName(uuid) ? uuid : `node-${uuid.slice(0, 8)}`;
}

/** Whether the node runs alone with one replica, so that replication, repair and draining don't apply. */
export function isOnlyNode({ members, replication }: Status): boolean {
  return members.length === 0 && replication.wanted === 1;
}
