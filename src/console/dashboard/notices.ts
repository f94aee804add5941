import { formatBytes, formatCount, formatSeconds } from "../../core/format.ts";
import { UPLOADS_FAILING_COUNT } from "../../core/limits.ts";
import type { Notice } from "../../peer/overview-protocol.ts";
import { doubtAboutNames } from "../../serving/status/readiness.ts";
import type { MemberStatus, Status } from "../../serving/status/status.ts";
import { aboutBackup } from "./backup-notices.ts";
import { encryptionNotices } from "./encryption-notices.ts";
import { aboutAuditLog, aboutEvents } from "./event-notices.ts";
import { aboutLostBlobs, aboutLostObjects } from "./loss-notices.ts";

const FAILED_UPLOADS_SHOWN_SECONDS = 3_600;

/** Returns the notices about the cluster, which every node can derive. */
export function clusterNotices(status: Status): Notice[] {
  return [
    ...aboutWriters(status),
    ...aboutMembers(status),
    ...aboutZones(status),
    ...aboutBackup(status),
    ...aboutOthersPurge(status),
    ...aboutEvents(status),
  ];
}

/** Whether this node is still fetching metadata, and so may know only some objects, buckets and backups. */
export function isFetchingMetadata({ names, members }: Status): boolean {
  return (!names.complete || names.catching_up !== undefined) && members.length > 0;
}

/** Whether a node's id was chosen by a person, rather than being a random UUID. */
export function hasName(uuid: string): boolean {
  return !/^[0-9a-f]{8}-[0-9a-f-]{27}$/.test(uuid);
}

/** Returns the notices that only this node can report about itself. */
export function ownNotices(status: Status): Notice[] {
  return [
    ...aboutNode(status),
    ...aboutMetadata(status),
    ...aboutLostObjects(status),
    ...aboutLostBlobs(status),
    ...aboutOwnPurge(status),
    ...aboutUploads(status),
    ...aboutReplicas(status),
    ...aboutWorkers(status),
    ...aboutAuditLog(status),
  ];
}

export function bySeverity<T extends Notice>(notices: readonly T[]): T[] {
  const order = ["bad", "warn", "good"];
  return notices.toSorted((a, b) => order.indexOf(a.level) - order.indexOf(b.level));
}

/** Returns the notice for a cluster without any other notice. */
export function allIsWell({ repair }: Status, recovering: readonly string[] = []): Notice {
  const known = repair.reconcile.missingCopies !== null;
  if (known && recovering.length > 0) {
    return { level: "good", text: `No problems are known, but stop no node yet. ${recovering.join(". ")}.` };
  }
  const text = known
    ? "Healthy. All blobs on this node are fully replicated, and no damaged replicas are known."
    : "No problems are known. The first comparison with the other nodes is not complete yet.";
  return { level: "good", text };
}

function aboutOwnPurge({ purge }: Status): Notice[] {
  if (!purge || purge.finished_here) return [];
  const { versions, segments, needs_restart, needs_bytes } = purge;
  const sentences = [
    "The purge is not finished on this node.",
    versions > 0 && `The data of ${formatCount(versions, "version")} remains: start or remove any node that is down.`,
    segments > 0 &&
      `Deleted data remains in ${formatCount(segments, "segment")} until compaction, which needs free space.`,
    needs_bytes &&
      "Former hashes remain in the metadata database, " +
        `whose vacuum needs ${formatBytes(needs_bytes)} more free space: delete objects, or add space.`,
    needs_restart && "Former hashes remain in the metadata database: restart the nodes, one at a time.",
  ];
  return [{ level: "warn", text: sentences.filter(Boolean).join(" ") }];
}

function aboutOthersPurge({ purge }: Status): Notice[] {
  if (!purge?.other_nodes.length) return [];
  const text =
    `Purged data may remain on ${purge.other_nodes.join(", ")}. ` +
    "A node erases it while it runs; an older one needs an upgrade first.";
  return [{ level: "warn", text }];
}

function aboutZones({ node, members, replication }: Status): Notice[] {
  const live = [node, ...members.filter(({ state }) => state === "alive" || state === "suspect")];
  const zones = new Set(live.flatMap(({ zone }) => zone ?? []));
  if (zones.size === 0) return [];
  const without = live.filter(({ zone }) => zone === null).map(({ base_url }) => base_url);
  if (without.length > 0) {
    return [
      { level: "warn", text: `Zones have no effect until all nodes have one. Set CASK_ZONE on ${without.join(", ")}.` },
    ];
  }
  const wanted = Math.min(replication.wanted, live.length);
  if (zones.size >= wanted) return [];
  const count = zones.size === 1 ? "1 zone" : `${zones.size} zones`;
  return [{ level: "warn", text: `There are ${wanted} replicas of each blob, but only ${count}: some share a zone.` }];
}

function aboutNode({ node, members, repair }: Status): Notice[] {
  const notices: Notice[] = [];
  const warn = (text: string) => notices.push({ level: "warn", text });
  if (!node.joined)
    warn(
      "This node has not joined its neighbors yet (CASK_NEIGHBORS). It answers 503 for blobs that it does not have.",
    );
  if (node.metadata_stuck) {
    const text =
      "This node can't write metadata, because its disk is full. " +
      'Add space, or delete objects and run "cask purge" through another node. It then recovers by itself.';
    notices.push({ level: "bad", text });
  }
  if (repair.drain.state === "draining") warn(`This node is draining: ${repair.drain.text}.`);
  if (repair.drain.state === "done") notices.push({ level: "good", text: `Drained: ${repair.drain.text}.` });
  if (node.read_only_because && repair.drain.state === "no")
    warn(`This node accepts no new blobs: ${node.read_only_because}.`);
  if (node.incomplete && members.length === 0)
    notices.push({
      level: "bad",
      text:
        "This node has lost blobs, and knows no other node that may have them. It answers 503 for unknown keys. " +
        "Restore the data folder from a backup. " +
        "To accept the loss, stop the node, delete node.json in its state folder, and start it.",
    });
  else if (node.incomplete)
    warn("This node has lost blobs or has a new data folder. It answers 503 for unknown keys until it is rebuilt.");
  return notices;
}

function aboutWriters({ node, members, replication }: Status): Notice[] {
  const live = [node, ...members.filter((member) => member.state === "alive")];
  const writers = live.filter(({ writeable }) => writeable).length;
  if (writers >= replication.wanted) return [];
  if (writers === 0) return [{ level: "bad", text: "No node accepts uploads." }];
  const nodes = writers === 1 ? "1 node accepts" : `${writers} nodes accept`;
  const fails = writers < replication.needed;
  const effect = fails ? `${replication.needed} are needed: uploads fail with 503` : "new blobs have fewer replicas";
  return [{ level: fails ? "bad" : "warn", text: `Only ${nodes} uploads, and ${effect}.` }];
}

function aboutMetadata(status: Status): Notice[] {
  const { found, of, interrupted } = status.files_without_names;
  const notices: Notice[] = [];
  if (status.names.clock_wrong) {
    const text = "The clock of this node differs from most others by more than a minute. Correct it.";
    notices.push({ level: "warn", text });
  }
  const keptSeconds = status.names.history_shortened_to_seconds;
  if (keptSeconds !== undefined) {
    const text =
      `The disk was nearly full, so the history gave way. Buckets can go back ${formatSeconds(keptSeconds)}. ` +
      "Add space to keep more (CASK_HISTORY_GIVES_WAY).";
    notices.push({ level: "warn", text });
  }
  notices.push(...encryptionNotices(status.members.length > 0, status.names.encryption_keys));
  if (status.names.damaged_records) {
    const text = "Bucket settings, policies or access keys are damaged on disk. The log names them, and what to do.";
    notices.push({ level: "bad", text });
  }
  if (status.names.begins_in_future) {
    const text =
      "The history of this cluster begins in the future, so rollbacks delete no object. Correct the clocks. " +
      'If they are right, run "cask purge".';
    notices.push({ level: "warn", text });
  }
  if (status.names.catching_up) {
    notices.push({
      level: "warn",
      text: `This node ${status.names.catching_up}. Only the other nodes take uploads of objects meanwhile.`,
    });
  } else if (isFetchingMetadata(status)) {
    const text =
      "This node fetches object metadata from the others. " +
      "It needs an answer from each: start those that are down, or remove them.";
    notices.push({ level: "warn", text });
  }
  const doubt = doubtAboutNames(status.names);
  if (doubt !== null) notices.push({ level: "warn", text: `This node ${doubt}. Start the nodes that are down.` });
  if (status.names.older_nodes.length > 0) {
    const text =
      "Reads and conditions are not consistent until these nodes run version 0.3, or are removed: " +
      `${status.names.older_nodes.join(", ")}.`;
    notices.push({ level: "warn", text });
  }
  if (found === 0) return notices;
  if (interrupted) {
    const text =
      `${found} of ${formatCount(of, "replica")} that were checked are orphaned blobs. ` +
      "A crash during an upload leaves these, and they do no harm. " +
      "If an older copy of the metadata database was put back, they are objects whose metadata was lost. " +
      "GET /files-found/ lists them; docs/troubleshooting.md describes both.";
    return [...notices, { level: "warn", text }];
  }
  const text =
    `Lost metadata: ${found} of ${formatCount(of, "replica")} that were checked belong to objects that no node lists. ` +
    "They are kept. POST /files-found/ restores their metadata; docs/troubleshooting.md describes it.";
  return [...notices, { level: "bad", text }];
}

/** Upload failures that clients saw, for any reason. */
function aboutUploads({ failed_uploads: failed }: Status): Notice[] {
  if (!failed || failed.seconds_ago > FAILED_UPLOADS_SHOWN_SECONDS) return [];
  const { failed_in_a_row: count, last_error, seconds_ago } = failed;
  const uploads = count === 1 ? "The last upload" : `The last ${count} uploads`;
  const text = `${uploads} to this node failed, most recently ${formatSeconds(seconds_ago)} ago: ${last_error}.`;
  return [{ level: count >= UPLOADS_FAILING_COUNT ? "bad" : "warn", text }];
}

function aboutMembers({ node, members, disagreements, access_keys, refused }: Status): Notice[] {
  const urls = new Set([node.base_url, ...members.filter(({ state }) => state === "alive").map((m) => m.base_url)]);
  const dead = members.filter(({ state }) => state === "dead");
  const gone = dead.map((member) => (urls.has(member.base_url) ? replacedMember(member) : deadMember(member)));
  const differing = disagreements.map(
    (text): Notice => ({ level: "warn", text: `${text}. Until this is fixed, no surplus replica is deleted.` }),
  );
  const keys = access_keys.map((text): Notice => ({ level: "warn", text: `${text}.` }));
  const unreachable = members
    .filter(({ state, unreachable_because }) => state === "alive" && unreachable_because !== null)
    .map(unreachableMember);
  const others = refused.map((text): Notice => ({ level: "bad", text: `${text}.` }));
  return [...others, ...gone, ...unreachable, ...keys, ...differing];
}

/** A node that starts with an empty disk and without CASK_UUID gets a new UUID. */
function replacedMember({ uuid, base_url }: MemberStatus): Notice {
  const text =
    `${base_url} was started with a new data folder and a new UUID. ` +
    `If the previous disk is lost, remove its UUID: "cask remove ${uuid}". ` +
    "Until then, unknown keys may be answered with 503 instead of 404. " +
    "Set CASK_UUID, so that a node keeps its UUID when its disk is replaced.";
  return { level: "warn", text };
}

function deadMember({ uuid, base_url, state_since_seconds }: MemberStatus): Notice {
  const text =
    `${hasName(uuid) ? `${uuid} at ` : ""}${base_url} has not responded for ${formatSeconds(state_since_seconds)}. Start it again; ` +
    "after CASK_REPAIR_GRACE its replicas are rebuilt on other nodes. " +
    `If it will never return, remove it: "cask remove ${uuid}". ` +
    "Until then, unknown keys may be answered with 503 instead of 404.";
  return { level: "bad", text };
}

function unreachableMember({ base_url, unreachable_because }: MemberStatus): Notice {
  const text =
    `${base_url} is alive, but does not respond to this node's requests: ${unreachable_because}. ` +
    "Check CASK_BASE_URL of that node, and the firewall between the two.";
  return { level: "bad", text };
}

function aboutReplicas({ repair }: Status): Notice[] {
  const notices: Notice[] = [];
  const { reconcile, quarantined, scrub, repair: queue } = repair;
  if (reconcile.missingCopies) {
    const waiting = formatCount(queue.waiting + queue.retries, "blob");
    const text =
      `Under-replicated: ${formatCount(reconcile.missingCopies, "replica")} missing on other nodes. ` +
      `They are being rebuilt (${waiting} in the queue).`;
    notices.push({ level: "warn", text });
  }
  if (reconcile.postponedBlobs) {
    const text =
      "Repair waits for space: " +
      `no node has room for another replica of ${formatCount(reconcile.postponedBlobs, "blob")}. ` +
      "The last space is kept for uploads. " +
      'Start any node that is down, add space, or delete objects and run "cask purge".';
    notices.push({ level: "warn", text });
  }
  if (quarantined) {
    const text =
      `Quarantined: ${formatCount(quarantined, "damaged replica")}. They are never served, and ` +
      'are kept in the folder "quarantine". Run "cask verify --recover" before you remove them. ' +
      "If there are many, or more each day, replace the disk.";
    notices.push({ level: "warn", text });
  }
  if (scrub.unreadable > 0) {
    const text =
      `Unreadable: ${formatCount(scrub.unreadable, "replica")} on this node. Check the disk. ` +
      `The last error: ${scrub.lastUnreadable}.`;
    notices.push({ level: "bad", text });
  }
  return notices;
}

function aboutWorkers({ workers }: Status): Notice[] {
  return workers.flatMap(({ name, state, lastError }): Notice[] => {
    if (state === "failing")
      return [{ level: "bad", text: `The worker "${name}" is failing, and retries: ${lastError}.` }];
    return state === "paused" ? [{ level: "warn", text: `An operator paused the worker "${name}".` }] : [];
  });
}
