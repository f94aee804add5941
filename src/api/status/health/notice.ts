/** `bad`: act now, and `cask status` fails. `warn`: good to know. */
export type Level = "bad" | "warn" | "good";

/** Scripts and alerts match on these, so a released code keeps its meaning. */
export type NoticeCode =
  | "healthy"
  | "settling"
  | "outage"
  | "no_spare_capacity"
  | "few_writers"
  | "node_down"
  | "node_stopped"
  | "node_replaced"
  | "node_unreachable"
  | "node_silent"
  | "node_slow"
  | "other_cluster"
  | "settings_differ"
  | "access_keys_differ"
  | "secrets_differ"
  | "zone_missing"
  | "few_zones"
  | "purge_elsewhere"
  | "backup_late"
  | "backup_failed"
  | "backup_shrunk"
  | "backup_incomplete"
  | "backup_held"
  | "webhook_backlog"
  | "webhook_problem"
  | "events_expired"
  | "not_ready"
  | "not_joined"
  | "closed"
  | "address_shared"
  | "metadata_stuck"
  | "drive_failing"
  | "drive_slow"
  | "draining"
  | "drained"
  | "read_only"
  | "rebuilding"
  | "rebuild_impossible"
  | "clock_skew"
  | "history_shortened"
  | "history_in_future"
  | "records_damaged"
  | "fetching_metadata"
  | "network_share"
  | "minio_ran"
  | "reload_refused"
  | "certificate_expiry"
  | "cut_off"
  | "orphaned_blobs"
  | "metadata_lost"
  | "encryption_key_missing"
  | "encryption_key_lost"
  | "encryption_key_unused"
  | "objects_lost"
  | "objects_unavailable"
  | "blobs_lost"
  | "blobs_unavailable"
  | "purge_unfinished"
  | "uploads_failing"
  | "under_replicated"
  | "repair_needs_space"
  | "quarantined"
  | "replicas_unreadable"
  | "replicas_vanished"
  | "scrub_never_rests"
  | "worker_failing"
  | "worker_paused"
  | "audit_log";

/** Something that an operator should know. */
export interface Notice {
  /** A `NoticeCode`, unless the notice comes from a node with another version. */
  readonly code: string;
  readonly level: Level;
  /** Tells apart the notices that share a code, such as those of two workers. */
  readonly subject?: string | undefined;
  /** What has happened. */
  readonly summary: string;
  /** What follows from it and what to do, or null if there is nothing to add. */
  readonly remedy: string | null;
  /** The summary and the remedy together. */
  readonly text: string;
}

/** How long a loss that can't be undone makes `cask status` fail, so that a daily check sees it. */
export const RECENT_LOSS_SECONDS = 86_400;

export function notice(level: Level, code: NoticeCode, summary: string, remedy: string | null = null): Notice {
  return { code, level, summary, remedy, text: remedy ? `${summary} ${remedy}` : summary };
}
