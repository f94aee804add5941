import { hash } from "node:crypto";
import { CACHE_BUCKET } from "../../api/access/access.ts";
import { requestLog } from "../../api/http/server/request-log.ts";
import { effectiveCompat } from "../../api/s3/minio/compat.ts";
import { Actions } from "../../api/serving/actions.ts";
import type { BaseContext, LivePage, MainPortContexts, S3Context, StatusContext } from "../../api/serving/context.ts";
import { metricsHandler } from "../../api/serving/metrics-page.ts";
import { Traffic } from "../../api/serving/traffic.ts";
import { ClusterFigures } from "../../api/status/cluster-figures.ts";
import { spaceByNode } from "../../api/status/drives.ts";
import { healthCheck } from "../../api/status/health-check.ts";
import { takeSurvey } from "../../api/status/survey.ts";
import { diskIdOf } from "../../core/system/disk-id.ts";
import { networkShareOf } from "../../core/system/network-share.ts";
import { BUILD } from "../../core/version.ts";
import { Verifier } from "../../model/objects/verify/verifier.ts";
import type { buildAccess } from "./access.ts";
import type { ContinuousBackup } from "./backup/continuous-backup.ts";
import { blobRulesOf } from "./blob-rules.ts";
import type { Certificates } from "./certificates.ts";
import type { DeclaredBuckets } from "./declared-buckets.ts";
import type { buildEvents } from "./events.ts";
import { minioMetricsReader } from "./gauges.ts";
import type { MinioWatch } from "./minio-watch.ts";
import type { NodeParts } from "./parts.ts";
import type { buildStandaloneBlobs } from "./standalone-blobs.ts";

export interface Parts extends NodeParts, ReturnType<typeof buildEvents>, ReturnType<typeof buildStandaloneBlobs> {
  readonly continuousBackup: ContinuousBackup;
  /** Only a drive that was taken over has one. */
  readonly minioWatch: MinioWatch | undefined;
  readonly declaredBuckets: DeclaredBuckets;
  /** Known after the start, because CASK_PORT may be 0. */
  readonly bound: { port: number };
  /** Why the last reload of each kind of file was refused, until one succeeds. */
  readonly refusedReloads: Map<"settings" | "certificates", string>;
  readonly certificates: Certificates;
  readonly guards: ReturnType<typeof buildAccess>;
  readonly lostFiles: StatusContext["lostFiles"];
  readonly lostBlobs: StatusContext["lostBlobs"];
}

function pick<Source, Name extends keyof Source>(source: Source, ...names: Name[]): Pick<Source, Name> {
  return Object.fromEntries(names.map((name) => [name, source[name]])) as Pick<Source, Name>;
}

export function baseContext({ config, objectLayer, guards, metrics, foreground, clock, log }: Parts): BaseContext {
  return {
    objects: objectLayer.objects,
    access: guards.access,
    metrics,
    foreground,
    traffic: new Traffic(clock),
    readTimeoutMs: config.CASK_READ_TIMEOUT,
    writeTimeoutMs: config.CASK_WRITE_TIMEOUT,
    maxUploadBytes: config.CASK_MAX_UPLOAD_SIZE,
    clock,
    log: requestLog(log, clock),
  };
}

export function statusContext(parts: Parts, base: BaseContext): StatusContext {
  const { members, replicas, blobs } = parts;
  return {
    ...base,
    ...pick(
      parts,
      "antiEntropy",
      "orphans",
      "erasure",
      "lostFiles",
      "lostBlobs",
      "blobCounter",
      "webhooks",
      "auditFile",
      "declaredBuckets",
      "workers",
    ),
    ...pick(members, "cluster", "epochs", "departures"),
    ...pick(replicas, "backend", "writes", "gaps"),
    ...pick(blobs, "put", "cache", "twins"),
    replicator: parts.objectLayer.replicator,
    version: BUILD,
    join: members.gossip?.join ?? null,
    gossip: () => members.gossip?.gossip.status() ?? null,
    backendKind: parts.config.CASK_BACKEND,
    metadataShare: networkShareOf(parts.config.CASK_STATE_DIR),
    diskId: parts.config.CASK_BACKEND === "disk" ? diskIdOf(parts.config.CASK_DISK_BACKEND_ROOT) : undefined,
    secretsDigest: () => hash("sha256", `secrets ${members.nodeSecrets()}`).slice(0, 16),
    volumeTouchedByMinio: () => parts.minioWatch?.touchedVolume ?? null,
    refusedReloads: () => [...parts.refusedReloads.values()],
    certificate: () => parts.certificates.firstToExpire,
    s3Figures: parts.opened.s3Figures,
    backupStatus: parts.continuousBackup.status,
    indexStatus: () => parts.index?.status() ?? null,
  };
}

export function s3Context(parts: Parts, base: BaseContext, status: StatusContext): S3Context {
  const { config, objectLayer, guards, machine } = parts;
  return {
    ...base,
    ...pick(parts, "targets", "random"),
    ...pick(objectLayer, "multipart", "accessTimes"),
    ...pick(guards, "browsers", "storedKeys", "policies", "temporary", "webIdentities"),
    view: () => status.cluster.view(),
    checkHealth: healthCheck(status),
    sendMetrics: metricsHandler(base, "s3", config.CASK_PUBLIC_METRICS, machine.address),
    minioMetrics: minioMetricsReader(status),
    driveSpace: async () => spaceByNode(status, await takeSurvey(status)),
    hosts: [new URL(config.CASK_BASE_URL).hostname, "localhost", ...config.CASK_ALLOWED_HOSTS],
    isLocalhostListed: config.CASK_ALLOWED_HOSTS.includes("localhost"),
    hasEncryptedDisks: config.CASK_ENCRYPTED_DISKS,
    get minioCompat() {
      return effectiveCompat(config.CASK_MINIO_COMPAT, base.objects.buckets.minioOrigin);
    },
    s3ApiPath: config.CASK_S3_API_PATH,
    s3Region: config.CASK_S3_API_REGION,
    s3Origins: config.CASK_S3_API_ORIGINS,
    consoleUrl: config.CASK_CONSOLE_URL,
    mainPort: () => machine.address?.port ?? parts.bound.port,
  };
}

export function mainPortContexts(
  parts: Parts,
  base: BaseContext,
  status: StatusContext,
  dashboard: LivePage,
): MainPortContexts {
  const { config, members, replicas, objectLayer, guards } = parts;
  const { cluster } = members;
  const { get, put, lookUp, removeReplica, ownSample, ownShare, journal, vouchServer } = parts.blobs;
  const { sessions, logins, browsers } = guards;
  const actions = new Actions({ ...base, cluster, random: parts.random });
  const page = { ...base, actions, cluster, version: BUILD, settings: config.shown };
  const blobs = { ...base, cluster, get, put, fates: replicas.fates, rules: blobRulesOf(parts) };
  return {
    browsers,
    blobs,
    files: {
      ...page,
      get,
      targets: parts.targets,
      hasEncryptedDisks: config.CASK_ENCRYPTED_DISKS,
      s3Origins: config.CASK_S3_API_ORIGINS,
      ...pick(objectLayer, "multipart", "accessTimes", "cacheObjects", "uniqueObjects"),
    },
    pages: { ...page, ...blobs, dashboard, status, logins, sessions, logRing: parts.logRing },
    peers: {
      ...base,
      actions,
      storedKeys: guards.storedKeys,
      ...pick(members, "cluster", "heartbeat", "placements"),
      ...pick(replicas, "backend", "writes", "localPeer"),
      ...pick(objectLayer, "exchange", "decider", "comparison"),
      secrets: guards.secrets,
      lookUp,
      removeReplica,
      ownSample,
      ownShare,
      figures: new ClusterFigures(status),
      vouchServer,
      siblingDrives: parts.machine.siblingDrives ?? new Map(),
      cleanUp: parts.cleanUp.participant,
      journal,
      status,
    },
    operators: {
      ...status,
      actions,
      ...pick(guards, "secrets", "sessions", "storedKeys", "backupSeals", "policies", "webIdentities"),
      ...pick(members, "heartbeat", "forget", "coordinator", "placements"),
      ...pick(parts, "blobListing", "blobVerifier", "backupHold"),
      cleanUp: parts.cleanUp.coordinator,
      encryptedBackup: () => parts.continuousBackup.encryptedBackup(),
      settings: config.shown,
      verifier: new Verifier({
        objects: base.objects,
        metastore: parts.metastore,
        view: () => members.cluster.view(),
        clock: base.clock,
      }),
      cacheBuckets: [CACHE_BUCKET, ...config.CASK_CACHE_SPACES],
      localPeer: replicas.localPeer,
      journal,
      get,
      multipart: objectLayer.multipart,
      targets: parts.targets,
      sendMetrics: metricsHandler(base, "main", config.CASK_PUBLIC_METRICS, parts.machine.address),
    },
  };
}
