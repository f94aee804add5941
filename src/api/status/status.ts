import { shortenKeys } from "../../core/key.ts";
import type { Member } from "../../dht/cluster/membership.ts";
import type { StatusContext } from "../serving/context.ts";
import { certificateStatus } from "./certificate.ts";

/** The response of `GET /status/`, which the page `/` shows too. Contains no secrets. */
export function statusJson(context: StatusContext) {
  const { cluster, writes } = context;
  const own = cluster.nodeInfo();
  const gossip = context.gossip();
  const peers = new Map(cluster.view().nodes.map(({ uuid, peer }) => [uuid, peer]));
  const probes = new Map(gossip?.members.map(({ name, probeMs }) => [name, probeMs]));
  const touchedVolume = context.volumeTouchedByMinio();
  const refusedReloads = context.refusedReloads();
  const certificate = certificateStatus(context);
  const purge = context.erasure.status();
  const unerased = context.erasure.remains();
  return {
    node: {
      uuid: cluster.uuid,
      base_url: cluster.baseUrl,
      version: context.version,
      backend: context.backendKind,
      store: context.backend.store,
      started: new Date(own.started_ms).toISOString(),
      writeable: cluster.isWriteable,
      read_only_because: writes.reason,
      free_bytes: writes.freeBytes,
      no_room_for: writes.shortage ?? null,
      ...(writes.isMetadataStuck && { metadata_stuck: true }),
      ...(context.metadataShare && { network_share: context.metadataShare }),
      ...(touchedVolume && { minio_wrote_to: touchedVolume }),
      ...(refusedReloads.length > 0 && { refused_reloads: refusedReloads }),
      ...(certificate && { certificate }),
      points: own.points,
      total_bytes: writes.totalBytes,
      zone: own.zone || null,
      joined: cluster.joined,
      incomplete: own.incomplete,
    },
    replication: { wanted: cluster.replication, needed: cluster.writeQuorum, max: cluster.maxReplication },
    disagreements: cluster.view().disagreements,
    access_keys: cluster.keyComparison.differing,
    refused: cluster.otherClusters.shown(),
    members: cluster.members().map((member) => ({
      ...memberJson(context, member),
      probe_ms: probes.get(member.nodeInfo.uuid) ?? null,
      unreachable_because: shortenKeys(peers.get(member.nodeInfo.uuid)?.unreachableBecause ?? "") || null,
    })),
    names: context.objects.status(),
    ...(purge && { purge }),
    ...(unerased.length > 0 && { unerased }),
    last_backup: context.objects.backups.last(),
    scheduled_backups: context.objects.backups.schedules.list(),
    continuous_backup: context.backupStatus(),
    events: context.webhooks.status(),
    audit_log: context.auditFile?.status() ?? null,
    files_without_names: context.orphans.lastCheck,
    files_without_bytes: context.lostFiles.counts,
    blobs_without_bytes: context.lostBlobs.counts,
    failed_uploads: context.put.outcomes.status(),
    gossip,
    repair: context.antiEntropy.status(),
    index: context.indexStatus(),
    cache: context.cache.figures(),
    s3: context.s3Figures(),
    workers: context.workers.map((worker) => worker.status()),
  };
}

export type Status = ReturnType<typeof statusJson>;

export type MemberStatus = Status["members"][number];

function memberJson({ clock }: StatusContext, { nodeInfo: a, state, stateSinceMs }: Member) {
  const ago = (atMs: number) => (Number.isFinite(atMs) ? Math.round(clock.nowMs() - atMs) / 1000 : null);
  return {
    uuid: a.uuid,
    base_url: a.base_url,
    state,
    writeable: a.writeable,
    version: a.version,
    replication: a.replication,
    max_replication: a.max_replication,
    points: a.points,
    zone: a.zone || null,
    free_bytes: a.free_bytes,
    no_room_for: a.shortage ?? null,
    incomplete: a.incomplete,
    draining: a.draining,
    ...(a.drained && { drained: true }),
    state_since_seconds: ago(stateSinceMs),
  };
}

/** Whether a member has left in order to stay away. Its drain is complete, so nobody waits for it. */
export function hasRetired({ state, drained }: MemberStatus): boolean {
  return state === "left" && drained === true;
}

/** Whether a member was shut down in good order, and is expected back, if only to finish its drain. */
export function isStopped(member: MemberStatus): boolean {
  return member.state === "left" && !hasRetired(member);
}

/** Whether this node is still fetching metadata, and so may know only some objects, buckets and backups. */
export function isFetchingMetadata({ names, members }: Status): boolean {
  return (!names.complete || names.catching_up !== undefined) && members.length > 0;
}

/** Whether a node's id was chosen by a person, rather than being a random UUID. */
export function hasName(uuid: string): boolean {
  return !/^[0-9a-f]{8}-[0-9a-f-]{27}$/.test(uuid);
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
