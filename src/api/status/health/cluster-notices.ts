import { formatSeconds } from "../../../core/format.ts";
import { quoted } from "../../../core/printable.ts";
import { isTooOld, UPGRADE_ADVICE } from "../../../core/supported-versions.ts";
import type { Impact } from "../impact.ts";
import { hasName, isStopped, type MemberStatus, type Status } from "../status.ts";
import { aboutBackup } from "./backup-notices.ts";
import { aboutEvents } from "./event-notices.ts";
import { type Notice, notice } from "./notice.ts";

type Risk = Pick<Impact, "mayLoseData">;

/** Returns the notices about the cluster, which every node can derive. `risk` is that of the nodes that are down. */
export function clusterNotices(status: Status, risk: Risk): Notice[] {
  return [
    ...aboutWriters(status),
    ...aboutMembers(status, risk),
    ...aboutZones(status),
    ...aboutBackup(status),
    ...aboutOthersPurge(status),
    ...aboutEvents(status),
  ];
}

function aboutOthersPurge({ purge }: Status): Notice[] {
  if (!purge?.other_nodes.length) return [];
  const summary = `Purged data may remain on ${purge.other_nodes.join(", ")}.`;
  const remedy = "A node erases it while it runs.";
  return [notice("warn", "purge_elsewhere", summary, remedy)];
}

function aboutZones({ node, members, replication }: Status): Notice[] {
  const live = [node, ...members.filter(({ state }) => state === "alive" || state === "suspect")];
  const zones = new Set(live.flatMap(({ zone }) => zone ?? []));
  if (zones.size === 0) return [];
  const without = live.filter(({ zone }) => zone === null).map(({ base_url }) => base_url);
  if (without.length > 0) {
    const summary = "Zones have no effect until all nodes have one.";
    const remedy = `Set CASK_ZONE on ${without.join(", ")}.`;
    return [notice("warn", "zone_missing", summary, remedy)];
  }
  const wanted = Math.min(replication.wanted, live.length);
  // A single server with TLS has its host name as its zone. Its drives can't be in any other.
  const isSingleServer = [node, ...members].every(
    ({ zone, base_url }) => zone === node.zone && zone === URL.parse(base_url)?.hostname,
  );
  if (zones.size >= wanted || isSingleServer) return [];
  const count = zones.size === 1 ? "1 zone" : `${zones.size} zones`;
  const absent = members.filter(({ state, draining }) => (state === "dead" || state === "left") && !draining);
  const absentZones = new Set(absent.flatMap(({ zone }) => (zone === null || zones.has(zone) ? [] : zone)));
  if (zones.size + absentZones.size >= wanted) {
    const summary = `No node runs in ${[...absentZones].sort().join(", ")}, so the ${wanted} replicas of a new blob share ${count}.`;
    return [notice("warn", "few_zones", summary, "Start the nodes there.")];
  }
  return [
    notice("warn", "few_zones", `There are ${wanted} replicas of each blob, but only ${count}: some share a zone.`),
  ];
}

function countWriters({ node, members }: Status): number {
  const live = [node, ...members.filter((member) => member.state === "alive")];
  return live.filter(({ writeable }) => writeable).length;
}

function aboutWriters(status: Status): Notice[] {
  const { replication } = status;
  const writers = countWriters(status);
  if (writers >= replication.wanted) return [];
  if (writers === 0) return [notice("bad", "few_writers", "No node accepts uploads.")];
  const nodes = writers === 1 ? "1 node accepts" : `${writers} nodes accept`;
  const fails = writers < replication.needed;
  const effect = fails ? `${replication.needed} are needed: uploads fail with 503` : "new blobs have fewer replicas";
  return [notice(fails ? "bad" : "warn", "few_writers", `Only ${nodes} uploads, and ${effect}.`)];
}

function aboutMembers(status: Status, risk: Risk): Notice[] {
  const { node, members, replication, disagreements, access_keys, refused } = status;
  const hasSpareNode = countWriters(status) >= replication.wanted;
  const urls = new Set([node.base_url, ...members.filter(({ state }) => state === "alive").map((m) => m.base_url)]);
  const dead = members.filter(({ state }) => state === "dead");
  const gone = dead.map((member) => {
    if (urls.has(member.base_url)) return replacedMember(member);
    return isTooOld(member.version) ? tooOldMember(member) : deadMember(member, risk, hasSpareNode);
  });
  const stopped = members
    .filter(isStopped)
    .map((member) => (urls.has(member.base_url) ? replacedMember(member) : stoppedMember(member, risk)));
  const differing = disagreements.map((text) =>
    notice("warn", "settings_differ", `${text}.`, "Until this is fixed, no surplus replica is deleted."),
  );
  const keys = access_keys.map((text) => notice("warn", "access_keys_differ", `${text}.`));
  const unreachable = members
    .filter(({ state, unreachable_because }) => state === "alive" && unreachable_because !== null)
    .map(unreachableMember);
  const others = refused.map((text) => notice("bad", "other_cluster", `${text}.`));
  return [...others, ...gone, ...stopped, ...unreachable, ...keys, ...differing];
}

/** A node that starts with an empty disk and without CASK_UUID gets a new UUID. */
function replacedMember({ uuid, base_url }: MemberStatus): Notice {
  const summary = `${base_url} was started with a new data folder and a new UUID.`;
  const remedy =
    `If the previous disk is lost, remove its UUID: "cask remove ${quoted(uuid)}". ` +
    "Until then, unknown keys may be answered with 503 instead of 404. " +
    "Set CASK_UUID, so that a node keeps its UUID when its disk is replaced.";
  return notice("warn", "node_replaced", summary, remedy);
}

function tooOldMember({ uuid, base_url, version }: MemberStatus): Notice {
  const name = hasName(uuid) ? `${uuid} at ${base_url}` : base_url;
  const summary = `${name} was last seen with cask ${version}, which is too old for this cluster, so it counts as down.`;
  const remedy = `${UPGRADE_ADVICE}. If it will never return, remove it: "cask remove ${quoted(uuid)}".`;
  return notice("bad", "node_down", summary, remedy);
}

function deadMember(
  { uuid, base_url, state_since_seconds }: MemberStatus,
  { mayLoseData }: Risk,
  hasSpareNode: boolean,
): Notice {
  const summary = `${hasName(uuid) ? `${uuid} at ` : ""}${base_url} has not responded for ${formatSeconds(state_since_seconds)}.`;
  if (mayLoseData) {
    const warning =
      "Start it again: some data may exist only on the nodes that are down. " +
      "If they will never return, follow docs/recovery.md.";
    return notice("bad", "node_down", summary, warning);
  }
  const remedy =
    "Start it again, with an empty drive if its own has failed. " +
    `A plain node then needs CASK_UUID=${quoted(uuid)}. ` +
    (hasSpareNode ? "After CASK_REPAIR_GRACE, its replicas are rebuilt on other nodes. " : "") +
    `If it will never return, remove it: "cask remove ${quoted(uuid)}", or "cask retire HOST" for a whole machine. ` +
    "Until then, unknown keys may be answered with 503 instead of 404.";
  return notice("bad", "node_down", summary, remedy);
}

/** Only a warning, because every upgrade stops nodes. Other notices say what fails meanwhile. */
function stoppedMember({ uuid, base_url, state_since_seconds }: MemberStatus, { mayLoseData }: Risk): Notice {
  const name = hasName(uuid) ? `${uuid} at ${base_url}` : base_url;
  const summary = `${name} has been stopped for ${formatSeconds(state_since_seconds)}.`;
  const remedy = mayLoseData
    ? "Start it again: some data may exist only on the nodes that are down."
    : `Start it again. If it will never return, remove it: "cask remove ${quoted(uuid)}".`;
  return notice("warn", "node_stopped", summary, remedy);
}

function unreachableMember({ base_url, unreachable_because }: MemberStatus): Notice {
  const summary = `${base_url} is alive, but does not respond to this node's requests: ${unreachable_because}.`;
  const remedy = "Check CASK_BASE_URL of that node, and the firewall between the two.";
  return notice("bad", "node_unreachable", summary, remedy);
}
