import type { IncomingMessage, ServerResponse } from "node:http";
import type { Access } from "../access/access.ts";
import type { AdminSessions } from "../access/admin-sessions.ts";
import type { BrowserCheck } from "../access/browser-check.ts";
import type { Logins } from "../access/logins.ts";
import type { SecretCheck } from "../access/secret-check.ts";
import type { TemporaryCredentials } from "../access/temporary-credentials.ts";
import type { WebIdentities } from "../access/web-identity.ts";
import type { Get } from "../blobs/get.ts";
import type { Put } from "../blobs/put.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { Coordinator } from "../cluster/coordinator.ts";
import type { Departures } from "../cluster/departures.ts";
import type { Forget } from "../cluster/forget.ts";
import type { Heartbeat } from "../cluster/heartbeat.ts";
import type { Join } from "../cluster/join.ts";
import type { Placements } from "../cluster/placements.ts";
import type { Clock } from "../core/async/clock.ts";
import type { Worker } from "../core/async/worker.ts";
import type { Logger, LogRing } from "../core/log.ts";
import type { Metrics } from "../core/metrics.ts";
import type { Random } from "../core/random.ts";
import type { Traffic } from "../core/traffic.ts";
import type { GossipStatus } from "../gossip/gossip.ts";
import type { Html } from "../http/html.ts";
import type { StoredKeys } from "../iam/stored-keys.ts";
import type { StoredPolicies } from "../iam/stored-policies.ts";
import type { MetadataAntiEntropy } from "../metadata/replication/anti-entropy.ts";
import type { Decider } from "../metadata/replication/decider.ts";
import type { Exchange } from "../metadata/replication/exchange.ts";
import type { Replicator } from "../metadata/replication/replicator.ts";
import type { Targets } from "../notifications/targets.ts";
import type { Webhooks } from "../notifications/webhooks.ts";
import type { CacheObjects } from "../objects/cache-objects.ts";
import type { AccessTimes } from "../objects/gc/access-times.ts";
import type { Orphans } from "../objects/gc/orphans.ts";
import type { MultipartUploads } from "../objects/multipart/multipart-uploads.ts";
import type { Objects } from "../objects/objects.ts";
import type { UniqueObjects } from "../objects/unique-objects.ts";
import type { NodeOverview } from "../peer/overview-protocol.ts";
import type { AntiEntropy } from "../repair/anti-entropy.ts";
import type { ForegroundLoad } from "../repair/foreground-load.ts";
import type { LostFiles } from "../repair/lost-files.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { VouchServer } from "../replica/vouch-server.ts";
import type { WriteState } from "../replica/write-state.ts";
import type { IndexStatus } from "../sql-index/sql-index.ts";
import type { Backend } from "../storage/backend.ts";
import type { BlobCache } from "../storage/blob-cache.ts";
import type { S3Figures } from "../storage/s3/usage.ts";
import type { AuditFile } from "./audit/audit-file.ts";

/** One request to an API for named files, and what is needed to answer it. */
export interface FileExchange {
  readonly context: HttpContext;
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
}

/** The page about the cluster. */
export interface LivePage {
  page(): Promise<Html>;
  /** Sends server-sent events until the browser disconnects. Throws OVERLOADED. */
  watch(res: ServerResponse): void;
  /** What the pages of other nodes show about this one. */
  overview(): NodeOverview;
}

/** What the answers to requests need. */
export interface HttpContext {
  readonly cluster: Cluster;
  readonly placements: Placements;
  readonly get: Get;
  readonly put: Put;
  readonly objects: Objects;
  readonly replicator: Replicator;
  readonly writes: WriteState;
  readonly localPeer: LocalPeer;
  readonly vouchServer: VouchServer;
  readonly backend: Pick<Backend, "stage" | "store">;
  readonly readTimeoutMs: number;
  readonly writeTimeoutMs: number;
  readonly secrets: SecretCheck;
  readonly access: Access;
  readonly storedKeys: StoredKeys;
  readonly policies: StoredPolicies;
  readonly temporary: TemporaryCredentials;
  /** Null without CASK_OPENID_URL. */
  readonly webIdentities: WebIdentities | null;
  readonly sessions: AdminSessions;
  readonly logins: Logins;
  readonly metrics: Metrics;
  readonly dashboard: LivePage;
  readonly clock: Clock;
  readonly log: Logger;
  readonly version: string;
  readonly backendKind: string;
  /** As `/config/` shows them. Secrets appear as "set". */
  readonly settings: ReadonlyArray<{ readonly name: string; readonly value: string; readonly meaning: string }>;
  readonly maxUploadBytes: number;
  readonly heartbeat: Pick<Heartbeat, "receive">;
  readonly departures: Pick<Departures, "retire" | "removable">;
  readonly forget: Pick<Forget, "find" | "forget">;
  /** Null if this node has no cluster secret, and so can't join a cluster. */
  readonly join: Pick<Join, "joinNow" | "hasTried"> | null;
  readonly gossip: () => GossipStatus | null;
  readonly coordinator: Coordinator;
  readonly orphans: Orphans;
  readonly lostFiles: Pick<LostFiles, "counts" | "search">;
  readonly antiEntropy: Pick<AntiEntropy, "status" | "drain">;
  /** Null without CASK_INDEX. */
  readonly indexStatus: () => IndexStatus | null;
  readonly foreground: ForegroundLoad;
  readonly traffic: Traffic;
  readonly cache: BlobCache;
  readonly s3Figures: () => S3Figures | null;
  readonly browsers: BrowserCheck;
  /** Undefined without CASK_AUDIT_LOG. */
  readonly auditFile: Pick<AuditFile, "status"> | undefined;
  readonly accessTimes: AccessTimes;
  readonly webhooks: Pick<Webhooks, "status" | "skip" | "replay">;
  readonly targets: Pick<Targets, "names" | "test">;
  readonly cacheObjects: CacheObjects;
  readonly uniqueObjects: UniqueObjects;
  readonly multipart: MultipartUploads;
  /** These three are for the requests of other nodes. */
  readonly exchange: Pick<Exchange, "answerFetch" | "answerAnnouncement">;
  readonly decider: Pick<Decider, "decide">;
  readonly comparison: MetadataAntiEntropy;
  /** Names of this node, before which clients of S3 may put the bucket. */
  readonly hosts: readonly string[];
  /** CASK_ENCRYPTED_DISKS */
  readonly hasEncryptedDisks: boolean;
  /** CASK_S3_API_PATH, without a slash at the end. */
  readonly s3ApiPath: string;
  /** CASK_S3_API_REGION. Clients may use any region. They learn this one if they ask. */
  readonly s3Region: string;
  /** CASK_S3_API_ORIGINS */
  readonly s3Origins: readonly string[];
  /** CASK_CONSOLE_URL */
  readonly consoleUrl: string | undefined;
  readonly mainPort: () => number;
  /** On a machine with several drives: its console port, and the metrics of all its nodes. */
  readonly machineAddress?: { readonly port: number; metrics(): Promise<string | null> } | undefined;
  /** CASK_PUBLIC_METRICS */
  readonly publicMetrics: "main" | "all" | "none";
  readonly declaredBuckets: { readonly areAwaited: boolean };
  readonly random: Random;
  readonly workers: readonly Worker[];
  readonly logRing: Pick<LogRing, "lines">;
}
