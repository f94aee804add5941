import { Traffic } from "../core/traffic.ts";
import { BUILD } from "../core/version.ts";
import { requestLog } from "../http/server/request-log.ts";
import type { BaseContext, LivePage, MainPortContexts, S3Context, StatusContext } from "../serving/context.ts";
import { metricsHandler } from "../serving/metrics-page.ts";
import { healthCheck } from "../serving/status/health-check.ts";
import type { buildAccess } from "./access.ts";
import type { DeclaredBuckets } from "./declared-buckets.ts";
import type { buildEvents } from "./events.ts";
import type { NodeParts } from "./parts.ts";

export interface Parts extends NodeParts, ReturnType<typeof buildEvents> {
  readonly declaredBuckets: DeclaredBuckets;
  /** Known after the start, because CASK_PORT may be 0. */
  readonly bound: { port: number };
  readonly guards: ReturnType<typeof buildAccess>;
  readonly lostFiles: StatusContext["lostFiles"];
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
    version: BUILD,
    cluster: members.cluster,
    departures: members.departures,
    join: members.gossip?.join ?? null,
    gossip: () => members.gossip?.gossip.status() ?? null,
    backend: replicas.backend,
    backendKind: parts.config.CASK_BACKEND,
    s3Figures: parts.opened.s3Figures,
    writes: replicas.writes,
    put: blobs.put,
    cache: blobs.cache,
    replicator: parts.objectLayer.replicator,
    antiEntropy: parts.antiEntropy,
    orphans: parts.orphans,
    lostFiles: parts.lostFiles,
    indexStatus: () => parts.index?.status() ?? null,
    webhooks: parts.webhooks,
    auditFile: parts.auditFile,
    declaredBuckets: parts.declaredBuckets,
    workers: parts.workers,
  };
}

export function s3Context(parts: Parts, base: BaseContext, status: StatusContext): S3Context {
  const { config, objectLayer, guards, machine } = parts;
  return {
    ...base,
    multipart: objectLayer.multipart,
    accessTimes: objectLayer.accessTimes,
    browsers: guards.browsers,
    storedKeys: guards.storedKeys,
    policies: guards.policies,
    temporary: guards.temporary,
    webIdentities: guards.webIdentities,
    targets: parts.targets,
    random: parts.random,
    checkHealth: healthCheck(status),
    sendMetrics: metricsHandler(base, "s3", config.CASK_PUBLIC_METRICS, machine.address),
    hosts: [new URL(config.CASK_BASE_URL).hostname, "localhost", ...config.CASK_ALLOWED_HOSTS],
    hasEncryptedDisks: config.CASK_ENCRYPTED_DISKS,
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
  const { cluster, placements } = members;
  const { get, put, vouchServer } = parts.blobs;
  const { multipart, accessTimes, cacheObjects, uniqueObjects } = objectLayer;
  const { secrets, sessions, logins, browsers } = guards;
  const page = { ...base, cluster, version: BUILD, settings: config.shown };
  return {
    browsers,
    blobs: { ...base, cluster, get, put },
    files: { ...page, get, multipart, accessTimes, cacheObjects, uniqueObjects },
    pages: { ...page, get, put, dashboard, status, logins, sessions, logRing: parts.logRing },
    peers: {
      ...base,
      cluster,
      placements,
      secrets,
      backend: replicas.backend,
      writes: replicas.writes,
      localPeer: replicas.localPeer,
      vouchServer,
      exchange: objectLayer.exchange,
      decider: objectLayer.decider,
      comparison: objectLayer.comparison,
      dashboard,
    },
    operators: {
      ...status,
      settings: config.shown,
      secrets,
      sessions,
      storedKeys: guards.storedKeys,
      policies: guards.policies,
      heartbeat: members.heartbeat,
      forget: members.forget,
      coordinator: members.coordinator,
      placements,
      localPeer: replicas.localPeer,
      get,
      multipart,
      targets: parts.targets,
      sendMetrics: metricsHandler(base, "main", config.CASK_PUBLIC_METRICS, parts.machine.address),
    },
  };
}
