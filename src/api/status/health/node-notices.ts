import { formatBytes, formatCount, formatSeconds } from "../../../core/format.ts";
import { UPLOADS_FAILING_COUNT } from "../../../core/limits.ts";
import { SHARE_REMEDY } from "../../../core/system/network-share.ts";
import { doubtAboutNames } from "../readiness.ts";
import { hasRetired, isFetchingMetadata, type Status } from "../status.ts";
import { aboutCertificate } from "./certificate-notices.ts";
import { encryptionNotices } from "./encryption-notices.ts";
import { aboutAuditLog, aboutExpiredEvents } from "./event-notices.ts";
import { aboutLostBlobs, aboutLostObjects } from "./loss-notices.ts";
import { type Notice, notice, RECENT_LOSS_SECONDS } from "./notice.ts";

const FAILED_UPLOADS_SHOWN_SECONDS = 3_600;
const VANISHED_SHOWN_SECONDS = 7 * 86_400;

/** Returns the notices that only this node can report about itself. */
export function ownNotices(status: Status): Notice[] {
  return [
    ...aboutNode(status),
    ...aboutReloads(status),
    ...aboutCertificate(status.node.certificate),
    ...aboutClock(status),
    ...aboutHistory(status),
    ...encryptionNotices(status.members.length > 0, status.names.encryption_keys),
    ...aboutMetadata(status),
    ...aboutOrphans(status),
    ...aboutLostObjects(status),
    ...aboutLostBlobs(status),
    ...aboutOwnPurge(status),
    ...aboutUploads(status),
    ...aboutReplicas(status),
    ...aboutScrub(status),
    ...aboutWorkers(status),
    ...aboutExpiredEvents(status),
    ...aboutAuditLog(status),
  ];
}

function aboutOwnPurge({ purge }: Status): Notice[] {
  if (!purge || purge.finished_here) return [];
  const { versions, segments, needs_restart, needs_bytes } = purge;
  const sentences = [
    versions > 0 && `The data of ${formatCount(versions, "version")} remains: start or remove any node that is down.`,
    segments > 0 &&
      `Deleted data remains in ${formatCount(segments, "segment")} until compaction, which needs free space.`,
    needs_bytes &&
      "Former hashes remain in the metadata database, " +
        `whose vacuum needs ${formatBytes(needs_bytes)} more free space: delete objects, or add space.`,
    needs_restart && "Former hashes remain in the metadata database: restart the nodes, one at a time.",
  ];
  const remedy = sentences.filter(Boolean).join(" ") || null;
  return [notice("warn", "purge_unfinished", "The purge is not finished on this node.", remedy)];
}

function aboutNode({ node, members, repair: { drain } }: Status): Notice[] {
  const notices: Notice[] = [];
  if (!node.joined) {
    const summary = "This node has not joined its neighbors yet (CASK_NEIGHBORS).";
    const remedy =
      "It answers 503 for blobs that it does not have. Start the other nodes. If it is new and meant to run alone, " +
      "unset CASK_NEIGHBORS, CASK_REPLICATION and CASK_WRITE_QUORUM.";
    notices.push(notice("warn", "not_joined", summary, remedy));
  }
  if (node.metadata_stuck) {
    const summary = "This node can't write metadata, because its disk is full.";
    const remedy =
      members.length === 0
        ? "Free or add 8 MiB on its volume, and restart it."
        : 'Add space, or delete objects and run "cask purge" through another node. It then recovers by itself.';
    notices.push(notice("bad", "metadata_stuck", summary, remedy));
  }
  if (node.minio_wrote_to) notices.push(minioRanNotice(node.minio_wrote_to));
  if (node.network_share) {
    const summary = `The metadata database is on ${node.network_share}, which SQLite does not support.`;
    notices.push(notice("warn", "network_share", summary, SHARE_REMEDY));
  }
  if (drain.state === "draining") notices.push(notice("warn", "draining", `This node is draining: ${drain.text}.`));
  if (drain.state === "done") notices.push(notice("good", "drained", `Drained: ${drain.text}.`));
  if (node.read_only_because && drain.state === "no") {
    const summary = `This node accepts no new blobs: ${node.read_only_because}.`;
    const isFull = node.read_only_because.includes("CASK_KEEP_FREE");
    const remedy = 'Add space, delete unused blobs with "cask gc", or delete objects and run "cask purge".';
    notices.push({ ...notice("warn", "read_only", summary, isFull ? remedy : null), subject: node.read_only_because });
  }
  if (node.incomplete && members.length === 0) {
    const summary = "This node has lost blobs, and knows no other node that may have them.";
    const remedy =
      "It answers 503 for unknown keys. Restore the data folder from a backup. " +
      "To accept the loss, stop the node, delete node.json in its state folder, and start it.";
    notices.push(notice("bad", "rebuild_impossible", summary, remedy));
  } else if (node.incomplete) {
    const summary = "This node has lost blobs or has a new data folder.";
    const remedy = "It answers 503 for unknown keys until it is rebuilt.";
    notices.push(notice("warn", "rebuilding", summary, remedy));
  }
  return notices;
}

function aboutReloads({ node }: Status): Notice[] {
  return (node.refused_reloads ?? []).map((problem) => {
    const reason = problem.replaceAll(/\s+/g, " ").replace(/\.$/, "");
    const summary = `This node could not reload its files, and keeps what it had: ${reason}.`;
    const remedy = "Correct the files, and send it SIGHUP. If they are wrong or unreadable, a restart would fail.";
    return { ...notice("bad", "reload_refused", summary, remedy), subject: reason };
  });
}

/**
 * A wrong clock does not affect readiness. Where no majority outvotes it, the nodes with the right time see the same
 * difference, and a load balancer would drop them too.
 */
function aboutClock({ names }: Status): Notice[] {
  if (names.clock_skew_seconds === undefined) {
    const summary = "The clock of this node differs from most others by more than a minute.";
    return names.clock_wrong ? [notice("warn", "clock_skew", summary, "Correct it.")] : [];
  }
  const skew = formatSeconds(names.clock_skew_seconds);
  // Each drive is a node, so a machine with a wrong clock and many drives can outvote the right one.
  const remedy = "The node with the wrong clock refuses signed S3 requests. Check the time on each machine.";
  if (names.clock_wrong) {
    const summary = `The clock of this node differs from most others by ${skew}.`;
    return [{ ...notice("bad", "clock_skew", summary, remedy), subject: "own" }];
  }
  return [notice("bad", "clock_skew", `The clocks of the nodes differ by ${skew}.`, remedy)];
}

function aboutHistory({ names }: Status): Notice[] {
  const notices: Notice[] = [];
  const keptSeconds = names.history_shortened_to_seconds;
  if (keptSeconds !== undefined) {
    const summary = "The disk was nearly full, so old history was deleted.";
    const remedy = `Buckets can go back ${formatSeconds(keptSeconds)}. Add space to keep more (CASK_HISTORY_GIVES_WAY).`;
    notices.push(notice("warn", "history_shortened", summary, remedy));
  }
  if (names.begins_in_future) {
    const summary = "The history of this cluster begins in the future, so rollbacks delete no object.";
    const remedy = 'Correct the clocks. If they are right, run "cask purge".';
    notices.push(notice("warn", "history_in_future", summary, remedy));
  }
  return notices;
}

function aboutMetadata(status: Status): Notice[] {
  const { names } = status;
  const notices: Notice[] = [];
  if (names.damaged_records) {
    const summary = "Bucket settings, policies or access keys are damaged on disk.";
    const remedy = "The log names them, and what to do.";
    notices.push(notice("bad", "records_damaged", summary, remedy));
  }
  if (names.catching_up) {
    const summary = `This node ${names.catching_up}.`;
    const remedy = "Only the other nodes take uploads of objects meanwhile.";
    notices.push({ ...notice("warn", "fetching_metadata", summary, remedy), subject: "backlog" });
  } else if (isFetchingMetadata(status)) {
    const summary = "This node is fetching object metadata from the others.";
    const remedy = "It needs an answer from each: start those that are down, or remove them.";
    notices.push(notice("warn", "fetching_metadata", summary, remedy));
  }
  const doubt = doubtAboutNames(names);
  if (doubt !== null) {
    const summary = `This node ${doubt}.`;
    const remedy = "Start the nodes that are down.";
    notices.push({ ...notice("warn", "cut_off", summary, remedy), subject: doubt });
  }
  return notices;
}

function aboutOrphans({ files_without_names: { found, of, interrupted } }: Status): Notice[] {
  if (found === 0) return [];
  const replicas = `${found} of ${formatCount(of, "replica")} that were checked`;
  if (interrupted) {
    const summary = `${replicas} are orphaned blobs.`;
    const remedy =
      "A crash during an upload leaves these, and they do no harm. " +
      "If an older copy of the metadata database was put back, they are objects whose metadata was lost. " +
      "GET /files-found/ lists them; docs/recovery.md describes both.";
    return [notice("warn", "orphaned_blobs", summary, remedy)];
  }
  const summary = `Lost metadata: ${replicas} belong to objects that no node lists.`;
  const remedy = "They are kept. POST /files-found/ restores their metadata; docs/recovery.md describes it.";
  return [notice("bad", "metadata_lost", summary, remedy)];
}

/** Upload failures that clients saw, for any reason, unless an outage explains them and has ended. */
function aboutUploads({ failed_uploads: failed, members }: Status): Notice[] {
  if (!failed || failed.seconds_ago > FAILED_UPLOADS_SHOWN_SECONDS) return [];
  const areAllUp = members.every(
    (member) => (member.state === "alive" && member.unreachable_because === null) || hasRetired(member),
  );
  if (failed.during_outage && areAllUp) return [];
  const { failed_in_a_row: count, last_error, seconds_ago } = failed;
  const uploads = count === 1 ? "The last upload" : `The last ${count} uploads`;
  const summary = `${uploads} to this node failed, most recently ${formatSeconds(seconds_ago)} ago: ${last_error}.`;
  const level = count >= UPLOADS_FAILING_COUNT ? "bad" : "warn";
  return [
    {
      ...notice(
        level,
        "uploads_failing",
        summary,
        "This notice ends with the next upload that succeeds, or after an hour.",
      ),
      subject: last_error,
    },
  ];
}

function aboutReplicas({ node, repair }: Status): Notice[] {
  const { reconcile, quarantined, vanished, scrub, repair: queue } = repair;
  const notices: Notice[] = [];
  if (reconcile.missingCopies) {
    const summary = `Under-replicated: ${formatCount(reconcile.missingCopies, "replica")} missing on other nodes.`;
    const remedy = `They are being rebuilt (${formatCount(queue.waiting + queue.retries, "blob")} in the queue).`;
    notices.push(notice("warn", "under_replicated", summary, remedy));
  }
  if (reconcile.postponedBlobs) {
    const summary =
      "Repair waits for space: " +
      `no node has room for another replica of ${formatCount(reconcile.postponedBlobs, "blob")}.`;
    const remedy =
      "The last space is kept for uploads. " +
      'Start any node that is down, add space, delete unused blobs with "cask gc", or delete objects and run "cask purge".';
    notices.push(notice("warn", "repair_needs_space", summary, remedy));
  }
  if (quarantined) {
    const summary = `Quarantined: ${formatCount(quarantined, "damaged replica")}.`;
    const remedy =
      'They are never served, and are kept in the folder "quarantine". ' +
      'Run "cask verify" before you remove them. If there are many, or more each day, replace the disk.';
    notices.push(notice("warn", "quarantined", summary, remedy));
  }
  if (vanished && vanished.seconds_ago <= VANISHED_SHOWN_SECONDS) {
    const summary =
      `Vanished: ${formatCount(vanished.count, "replica")} that this node did not delete, ` +
      `the last noticed ${formatSeconds(vanished.seconds_ago)} ago.`;
    const remedy =
      "Repair replaces what other nodes still have. " +
      'Find out what deletes them, such as a lifecycle rule of the bucket or a cleanup job, and run "cask lost".';
    // If a blob's last replica has vanished, nothing else may show that.
    const level = vanished.seconds_ago <= RECENT_LOSS_SECONDS ? "bad" : "warn";
    notices.push(notice(level, "replicas_vanished", summary, remedy));
  }
  if (scrub.unreadable > 0) {
    const summary = `Unreadable: ${formatCount(scrub.unreadable, "replica")} on this node.`;
    const suspect = node.backend === "s3" ? "the S3 server, and this node's credentials for it" : "the disk";
    const remedy = `Check ${suspect}. The last error: ${scrub.lastUnreadable}.`;
    notices.push(notice("bad", "replicas_unreadable", summary, remedy));
  }
  return notices;
}

function aboutScrub({ node, repair: { scrub } }: Status): Notice[] {
  if (node.backend !== "s3" || !scrub.restlessBytesPerDay) return [];
  const summary = `The scrub does not rest, and downloads about ${formatBytes(scrub.restlessBytesPerDay)} a day from S3.`;
  const remedy =
    "For one pass in 30 days, remove CASK_SCRUB_RATE and CASK_AAE_INTERVAL, and replace any nodes of Go Cask.";
  return [{ ...notice("warn", "scrub_never_rests", summary, remedy), subject: node.uuid }];
}

function aboutWorkers({ workers }: Status): Notice[] {
  return workers.flatMap(({ name, state, lastError }): Notice[] => {
    if (state === "failing") {
      const summary = `The worker "${name}" is failing, and retries: ${lastError}.`;
      return [{ ...notice("bad", "worker_failing", summary), subject: `${name}: ${lastError}` }];
    }
    if (state !== "paused") return [];
    return [{ ...notice("warn", "worker_paused", `An operator paused the worker "${name}".`), subject: name }];
  });
}

export function minioRanNotice(volume: string): Notice {
  const summary = `MinIO has run on ${volume} since the takeover, and cask lacks whatever it has stored since.`;
  const remedy =
    'Send all clients to cask, and copy what is missing from MinIO with "rclone copy --update". ' +
    `Then stop MinIO, and move ${volume}/.minio.sys out of the way. In Kubernetes, \`strategy: Recreate\` prevents this.`;
  return notice("bad", "minio_ran", summary, remedy);
}
