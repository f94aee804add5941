import type { FiguresSource, StatusContext } from "../../api/serving/context.ts";
import type { Metrics } from "../../api/serving/metrics.ts";
import { certificateStatus } from "../../api/status/certificate.ts";
import { HEALTH_MAX_AGE_MS } from "../../api/status/cluster-figures.ts";
import { minioMetricsAt } from "../../api/status/minio-metrics.ts";
import { measureHealth } from "../../api/status/snapshot.ts";
import { extraReplicaBytesOf, ownSpace } from "../../api/status/space.ts";
import { reused } from "../../core/async/reused.ts";
import { TRANSFERS } from "../../core/memory/transfers.ts";
import type { GossipStatus } from "../../dht/gossip/gossip.ts";
import type { BlobTotals } from "../../dht/peer/sample-protocol.ts";

type Repair = ReturnType<StatusContext["antiEntropy"]["status"]>;

/** Omits the gauges of sources that are null. */
export function addGauges(metrics: Metrics, sources: StatusContext, figures: FiguresSource): void {
  const { cluster, writes, cache, indexStatus } = sources;
  const total = "Nodes in the cluster that are alive or suspect, including this one";
  const index = "Changes not yet written to the SQL index";
  const expiry = "Time until the first of the served certificates or their authorities expires";
  metrics.gauge("cask_cluster_total", total, () => cluster.view().nodes.filter((node) => node.live).length);
  metrics.gauge("cask_writeable", "1 if this node accepts new blobs, else 0", () => Number(writes.isWriteable));
  metrics.gauge("cask_disk_free_bytes", "Free bytes on the disk of this node", () => writes.freeBytes);
  metrics.gauge("cask_cache_blobs", "Verified blobs in the memory cache", () => cache.figures().blobs);
  metrics.gauge("cask_cache_bytes", "Bytes in the memory cache", () => cache.figures().bytes);
  metrics.gauge("cask_cache_hits", "Blobs served from the memory cache", () => cache.figures().hits);
  metrics.gauge("cask_cache_misses", "Blobs not found in the memory cache", () => cache.figures().misses);
  metrics.gauge("cask_index_waiting", index, () => indexStatus()?.waiting ?? null);
  metrics.gauge("cask_certificate_seconds_left", expiry, () => certificateStatus(sources)?.seconds_left ?? null);
  addTransfers(metrics);
  addFiles(metrics, sources);
  addBlobs(metrics, sources, figures);
  addSpace(metrics, sources, figures);
  addCluster(metrics, sources, figures);
  addBackup(metrics, sources);
  addS3(metrics, sources);
  addRepair(metrics, sources);
  addGossip(metrics, sources);
}

function addTransfers(metrics: Metrics): void {
  const waiting = "Large transfers that wait for memory";
  const refused = "Large transfers that were refused for lack of memory";
  metrics.family("cask_transfers_waiting", waiting, "direction", () => TRANSFERS.waitingCounts);
  metrics.gauge("cask_transfers_refused", refused, () => TRANSFERS.refusedCount);
}

function addFiles(metrics: Metrics, { lostFiles, objects }: StatusContext): void {
  const unavailable = "Objects whose bytes only nodes that do not respond may have";
  metrics.gauge("cask_files_lost", "Objects whose bytes no node has", () => lostFiles.counts?.lost ?? null);
  metrics.gauge("cask_files_unavailable", unavailable, () => lostFiles.counts?.unavailable ?? null);
  metrics.gauge("cask_stale_reads", "Reads that may have returned stale metadata", () => objects.status().stale_reads);
}

function addBlobs(metrics: Metrics, { lostBlobs }: StatusContext, figures: FiguresSource): void {
  const total = (field: keyof BlobTotals) => async () => {
    const totals = (await figures.read())?.blobs;
    return totals ? Number(totals[field]) : null;
  };
  const estimated = "1 if cask_blobs_stored and cask_blobs_bytes are estimated from a sample, else 0";
  const unavailable = "Blobs stored by hash whose bytes only nodes that do not respond may have";
  metrics.gauge("cask_blobs_stored", "Blobs stored by hash in the cluster", total("count"));
  metrics.gauge("cask_blobs_bytes", "Size of the blobs stored by hash, without replicas", total("bytes"));
  metrics.gauge("cask_blobs_estimated", estimated, total("estimated"));
  metrics.gauge(
    "cask_blobs_lost",
    "Blobs stored by hash whose bytes no node has",
    () => lostBlobs.counts?.lost ?? null,
  );
  metrics.gauge("cask_blobs_unavailable", unavailable, () => lostBlobs.counts?.unavailable ?? null);
}

/** Returns a function that renders the gauges for one of MinIO's paths. */
export function minioMetricsReader(sources: StatusContext): (path: string) => Promise<string> {
  const { cluster, objects, replicator, clock } = sources;
  const readFacts = reused(clock, HEALTH_MAX_AGE_MS, () => measureHealth(sources));
  const readBuckets = reused(clock, HEALTH_MAX_AGE_MS, async () => {
    if (!replicator.provides("completeCopy")) return null;
    const totals = new Map(objects.buckets.totals().map((each) => [each.bucket, each]));
    for await (const bucket of objects.buckets.each()) {
      if (!totals.has(bucket)) totals.set(bucket, { bucket, files: 0, bytes: 0 });
    }
    return [...totals.values()];
  });
  return async (path) => {
    const [facts, buckets] = await Promise.all([readFacts(), readBuckets()]);
    return minioMetricsAt(path, { facts, buckets, server: new URL(cluster.baseUrl).host });
  };
}

function addCluster(metrics: Metrics, { cluster, epochs }: StatusContext, figures: FiguresSource): void {
  const help = "Severity of each notice of `cask status`: 0 is ok, 1 a note, 2 a problem";
  const searched = "Nodes that this one asks before it answers 404";
  metrics.family("cask_notice_severity", help, "code", async () => (await figures.read())?.notices ?? {});
  metrics.gauge("cask_search_nodes", searched, () => epochs.trusted?.homes.plan.size ?? cluster.view().nodes.length);
}

function addSpace(metrics: Metrics, sources: StatusContext, figures: FiguresSource): void {
  const ofCluster = (field: "current_bytes" | "history_bytes" | "shortfall_bytes") => async () =>
    (await figures.read())?.space?.[field] ?? null;
  const current = "Size of the current objects in the cluster, without replicas";
  const history = "Size of the noncurrent, overwritten and deleted versions in the cluster, without replicas";
  const shortfall = "Estimated size of the replicas that would find no room after the loss of one machine";
  const extra = "Estimated size of the replicas on this node that are beyond CASK_REPLICATION";
  const reclaimable = "Deleted data on this node that compaction has not freed yet";
  metrics.gauge("cask_current_bytes", current, ofCluster("current_bytes"));
  metrics.gauge("cask_history_bytes", history, ofCluster("history_bytes"));
  metrics.gauge("cask_shortfall_bytes", shortfall, ofCluster("shortfall_bytes"));
  metrics.gauge("cask_extra_replica_bytes", extra, () => extraReplicaBytesOf(ownSpace(sources)));
  metrics.gauge("cask_reclaimable_bytes", reclaimable, () => ownSpace(sources).reclaimableBytes);
}

function addBackup(metrics: Metrics, { objects: { backups }, backupStatus }: StatusContext): void {
  /** Reports the worst of all targets. The gauges that use it exist together, because alert rules add them. */
  const worst =
    (read: (backup: { overdue: boolean; problems: number; shrunk?: boolean | undefined }) => number) => () => {
      const continuous = backupStatus();
      const all = [backups.last(), ...backups.schedules.list(), continuous && { ...continuous, problems: 0 }];
      const values = all.filter((backup) => backup !== null).map(read);
      return values.length > 0 ? Math.max(...values) : null;
    };
  const overdue = "1 if CASK_BACKUP or a job with `cask backup --every` is late, else 0";
  const problems = "Objects and blobs that the last backup could not save";
  const lag = "Age of the newest state that CASK_BACKUP has saved completely";
  const blobsLag = "Age of the newest state of CASK_BACKUP that has all blobs stored by hash";
  metrics.gauge(
    "cask_backup_age_seconds",
    "Time since the last backup ended",
    () => backups.last()?.age_seconds ?? null,
  );
  metrics.gauge(
    "cask_backup_overdue",
    overdue,
    worst((backup) => Number(backup.overdue)),
  );
  metrics.gauge(
    "cask_backup_problems",
    problems,
    worst((backup) => backup.problems),
  );
  metrics.gauge(
    "cask_backup_shrunk",
    "1 if the cluster has lost much of what a backup has, else 0",
    worst((backup) => Number(backup.shrunk === true)),
  );
  metrics.gauge("cask_backup_lag_seconds", lag, () => backupStatus()?.lag_seconds ?? null);
  metrics.gauge("cask_backup_blobs_lag_seconds", blobsLag, () => backupStatus()?.blobs_lag_seconds ?? null);
}

function addS3(metrics: Metrics, { s3Figures: s3 }: StatusContext): void {
  metrics.family("cask_s3_requests", "Requests to S3, including retries", "kind", () => s3()?.requests ?? {});
  metrics.family("cask_s3_bytes", "Bytes of blobs sent to and received from S3", "direction", () =>
    both(s3(), ({ bytes_out, bytes_in }) => [bytes_out, bytes_in]),
  );
  metrics.gauge("cask_s3_retries", "Retried requests to S3", () => s3()?.retries ?? null);
  metrics.gauge("cask_s3_failures", "Requests to S3 that failed after all retries", () => s3()?.failures ?? null);
}

function addRepair(metrics: Metrics, { antiEntropy }: StatusContext): void {
  const gauge = (name: string, help: string, value: (from: Repair) => number | null) =>
    metrics.gauge(name, help, () => value(antiEntropy.status()));
  const missing = "Replicas missing on other owners, according to the last comparison";
  const refused = "Surplus replicas kept because too few nodes confirmed theirs";
  const left = "Estimated time until the current scrub is complete";
  const due = "Time until the next scrub is due; negative from then until it is complete";
  const vanished = "Replicas that something else has deleted since the start";
  const unreadable = "Replicas that the scrub could not read at its last attempt";
  gauge("cask_keys", "Replicas on this node", (from) => from.inventory.keys);
  gauge("cask_stored_bytes", "Estimated size of the replicas on this node", (from) => from.scrub.storedBytes);
  gauge("cask_under_replicated", missing, (from) => from.reconcile.missingCopies);
  gauge("cask_repair_postponed", "Blobs whose repair waits for free space", (from) => from.reconcile.postponedBlobs);
  gauge("cask_repair_waiting", "Keys waiting for repair", ({ repair: r }) => r.waiting + r.retries);
  gauge("cask_repair_sent_bytes", "Bytes of replicas sent by repair", (from) => from.repair.sent_bytes);
  gauge("cask_surplus_waiting", "Surplus replicas on this node", (from) => from.trim.waiting);
  gauge("cask_trim_refused", refused, (from) => from.trim.refused);
  gauge("cask_reconcile_passes", "Complete comparisons with all other owners", (from) => from.reconcile.passes);
  gauge("cask_reconcile_seconds", "Duration of the last comparison", (from) => from.reconcile.lastPassSeconds);
  gauge("cask_scrub_passes", "Complete scrubs of this node", (from) => from.scrub.passes);
  gauge("cask_scrub_visited", "Replicas read in the current scrub", (from) => from.scrub.visited);
  gauge("cask_scrub_bytes", "Bytes read by the scrub", (from) => from.scrub.bytes);
  gauge("cask_scrub_seconds_left", left, (from) => from.scrub.secondsLeft);
  gauge("cask_scrub_age_seconds", "Time since the last complete scrub began", (from) => from.scrub.lastPassAgeSeconds);
  gauge("cask_scrub_due_seconds", due, (from) => from.scrub.dueSeconds);
  gauge("cask_vanished", vanished, (from) => from.vanished?.count ?? 0);
  gauge("cask_unverified", unreadable, (from) => from.scrub.unreadable);
  gauge("cask_quarantined", "Corrupt replicas in quarantine", (from) => from.quarantined);
  gauge("cask_drain_lacking", "Keys that could not be moved by a drain yet", (from) => from.drain.lacking);
}

function addGossip(metrics: Metrics, { gossip }: StatusContext): void {
  const byDirection = (name: string, help: string, values: (from: GossipStatus) => [number, number]) =>
    metrics.family(name, help, "direction", () => both(gossip(), values));
  const byType = (name: string, help: string, of: "messagesIn" | "messagesOut", what: "count" | "bytes") =>
    metrics.family(name, help, "type", () =>
      Object.fromEntries(Object.entries(gossip()?.[of] ?? {}).map(([type, traffic]) => [type, traffic[what]])),
    );
  const health = "SWIM health score: 0 is good; a higher value means that this node is slow and suspects others later";
  const probed = "Round-trip time of the last successful probe of a member";
  const drops = "Rejected packets and messages, by reason";
  const inBytes = "Bytes of received messages, without encryption and compression";
  const outBytes = "Bytes of sent messages, without encryption and compression";
  metrics.gauge("cask_gossip_health_score", health, () => gossip()?.healthScore ?? null);
  byDirection("cask_gossip_packets", "UDP packets of gossip", (from) => [from.packetsOut.count, from.packetsIn.count]);
  byDirection("cask_gossip_packet_bytes", "Bytes of UDP packets of gossip", (from) => [
    from.packetsOut.bytes,
    from.packetsIn.bytes,
  ]);
  byDirection("cask_gossip_stream_bytes", "Bytes of gossip over TCP", (from) => [
    from.streamBytesOut,
    from.streamBytesIn,
  ]);
  byType("cask_gossip_messages_in", "Messages received", "messagesIn", "count");
  byType("cask_gossip_messages_out", "Messages sent", "messagesOut", "count");
  byType("cask_gossip_message_bytes_in", inBytes, "messagesIn", "bytes");
  byType("cask_gossip_message_bytes_out", outBytes, "messagesOut", "bytes");
  metrics.family("cask_gossip_probe_seconds", probed, "member", () => {
    const members = gossip()?.members ?? [];
    return Object.fromEntries(
      members.flatMap(({ name, probeMs }) => (probeMs === null ? [] : [[name, probeMs / 1000]])),
    );
  });
  metrics.family("cask_gossip_drops", drops, "reason", () => gossip()?.drops ?? {});
}

function both<T>(from: T | null, values: (from: T) => [number, number]): Record<string, number> {
  if (from === null) return {};
  const [out, into] = values(from);
  return { out, in: into };
}
