import { formatBytes } from "../../../core/format.ts";
import type { Condition } from "../../schemas/overview.ts";
import { impactOf } from "../impact.ts";
import { describe } from "../outlook.ts";
import type { HealthFacts, ShownNode } from "../snapshot.ts";
import { type Notice, notice } from "./notice.ts";

export function aboutOutage({ survey }: HealthFacts): Notice[] {
  const now = impactOf(survey);
  if (now.uploads && now.lists && now.downloads) return [];
  const isOnlyReadOnly =
    now.lists && now.downloads && survey.nodes.every(({ isUp, acceptsBlobs }) => isUp && !acceptsBlobs);
  if (isOnlyReadOnly) {
    return [notice("bad", "outage", "Right now, uploads fail, because every node is full or read-only.")];
  }
  const remedy = "Start the nodes that are down, and check those that are read-only.";
  return [notice("bad", "outage", `Right now, ${describe(now)}.`, remedy)];
}

export function aboutCapacity({ space, survey }: HealthFacts): Notice[] {
  if (!space?.shortfall_bytes) return [];
  const unit = survey.machines.length > 1 ? "machine" : "drive";
  const remedy =
    `About ${formatBytes(space.shortfall_bytes)} of its replicas would find no room until it is replaced. ` +
    "Add space, or delete objects.";
  return [notice("warn", "no_spare_capacity", `The cluster could not absorb a lost ${unit}.`, remedy)];
}

/** Only the nodes that serve clients notice a slow peer, so the word of any node counts. */
export function aboutSlowNodes({ nodes }: HealthFacts): Notice[] {
  const urls = new Set(nodes.flatMap(({ overview }) => overview?.report.health.slowPeers ?? []));
  const remedy =
    "Writes don't wait for it, and reads through it take an extra round trip. Check its link, disk and CPU.";
  return [...urls]
    .sort()
    .map((url) => ({ ...notice("warn", "node_slow", `${url} is persistently slow.`, remedy), subject: url }));
}

/** Each round of changing the cluster secret must reach all nodes before the next begins. */
export function aboutSecrets({ status, nodes }: HealthFacts): Notice[] {
  const known = nodes.filter(({ overview }) => overview?.report.secrets !== undefined);
  const own = known.find(({ uuid }) => uuid === status.node.uuid)?.overview?.report.secrets;
  const urls = known.filter(({ overview }) => overview?.report.secrets !== own).map(({ baseUrl }) => baseUrl);
  if (own === undefined || urls.length === 0) return [];
  const summary = `CASK_CLUSTER_SECRET or CASK_CLUSTER_SECRET_OLD differs between this node and ${urls.sort().join(", ")}.`;
  const remedy = "If you are changing the secret, finish this round on all nodes before the next.";
  return [notice("warn", "secrets_differ", summary, remedy)];
}

/** The notices that a node has sent, and those that follow from its report or from its silence. */
export function aboutSurveyedNode(
  { uuid, overview }: ShownNode,
  { status, survey, untestedDrives }: HealthFacts,
): Notice[] {
  const driveError = survey.driveErrors.get(uuid);
  if (driveError !== undefined) {
    const remedy = `If that lasts, replace its drive. Asked for its state, ${driveError}.`;
    return [{ ...notice("bad", "drive_failing", "This node can't read its metadata.", remedy), subject: uuid }];
  }
  const member = status.members.find((each) => each.uuid === uuid);
  if (!overview) {
    if (member?.state !== "alive") return [];
    return [notice("warn", "node_silent", "This node does not report its state.", "It may be very busy.")];
  }
  const notices: Notice[] = [...overview.notices];
  const has = (code: string) => notices.some((each) => each.code === code);
  if (overview.report.state.isFailing && !has("metadata_stuck")) {
    const summary = `Writes to the ${overview.isInBucket ? "S3 bucket" : "drive"} of this node fail or hang.`;
    notices.unshift(notice("bad", "drive_failing", summary, remedyForFailingWrites(overview)));
  }
  if (untestedDrives?.includes(uuid)) {
    const remedy = "It may hang, or the node may be very busy. Ask again in a minute.";
    notices.push(notice("warn", "drive_slow", "The drive of this node has not completed a test write.", remedy));
  }
  for (const condition of overview.report.health.unready) {
    if (!has(condition.code)) notices.push(aboutUnready(condition));
  }
  return notices;
}

/** Most conditions pass by themselves. Those that only a change of the settings ends are problems. */
function aboutUnready({ code, reason }: Condition): Notice {
  const summary = `Not ready: ${reason}.`;
  if (code === "closed" || code === "address_shared") return notice("bad", code, summary);
  return { ...notice("warn", "not_ready", summary), subject: code };
}

function remedyForFailingWrites({ isInBucket, notices }: NonNullable<ShownNode["overview"]>): string {
  if (isInBucket) return "Check the S3 server, and the node's credentials for it.";
  // A new drive of the same size would fill up again.
  const lacksRoom = notices.some(({ code, summary }) => code === "read_only" && /inodes|quota/.test(summary));
  return lacksRoom
    ? "It lacks space, inodes (df -i) or quota. Free some, or add more."
    : "Check the drive, or replace it.";
}
