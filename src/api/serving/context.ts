import type { X509Certificate } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Worker } from "../../core/async/worker.ts";
import type { LogRing } from "../../core/log.ts";
import type { Random } from "../../core/random.ts";
import type { BlobCounter } from "../../dht/blobs/counter.ts";
import type { Get } from "../../dht/blobs/get.ts";
import type { BlobListing } from "../../dht/blobs/listing.ts";
import type { Put } from "../../dht/blobs/put.ts";
import type { Twins } from "../../dht/blobs/twins.ts";
import type { UploadJournal } from "../../dht/blobs/upload-journal.ts";
import type { Cluster } from "../../dht/cluster/cluster.ts";
import type { Coordinator } from "../../dht/cluster/coordinator.ts";
import type { Departures } from "../../dht/cluster/departures.ts";
import type { Forget } from "../../dht/cluster/forget.ts";
import type { Heartbeat } from "../../dht/cluster/heartbeat.ts";
import type { Epochs } from "../../dht/cluster/homes/epochs.ts";
import type { Join } from "../../dht/cluster/join.ts";
import type { Placements } from "../../dht/cluster/placements.ts";
import type { GossipStatus } from "../../dht/gossip/gossip.ts";
import type { AntiEntropy } from "../../dht/repair/anti-entropy.ts";
import type { ReplicaGaps } from "../../dht/repair/replica-gaps.ts";
import type { LocalPeer } from "../../dht/replica/local-peer.ts";
import type { WriteState } from "../../dht/replica/write-state.ts";
import type { Backend } from "../../dht/storage/backend.ts";
import type { BlobCache } from "../../dht/storage/blob-cache.ts";
import type { S3Figures } from "../../dht/storage/s3/usage.ts";
import type { StoredKeys } from "../../model/iam/stored-keys.ts";
import type { StoredPolicies } from "../../model/iam/stored-policies.ts";
import type { MetadataAntiEntropy } from "../../model/metadata/replication/anti-entropy.ts";
import type { Decider } from "../../model/metadata/replication/decider.ts";
import type { Exchange } from "../../model/metadata/replication/exchange.ts";
import type { Replicator } from "../../model/metadata/replication/replicator.ts";
import type { Targets } from "../../model/notifications/targets.ts";
import type { Webhooks } from "../../model/notifications/webhooks.ts";
import type { BackupHold } from "../../model/objects/backup-hold.ts";
import type { CacheObjects } from "../../model/objects/cache-objects.ts";
import type { AccessTimes } from "../../model/objects/gc/access-times.ts";
import type { Erasure } from "../../model/objects/gc/erasure.ts";
import type { Orphans } from "../../model/objects/gc/orphans.ts";
import type { MultipartUploads } from "../../model/objects/multipart/multipart-uploads.ts";
import type { Objects } from "../../model/objects/objects.ts";
import type { BlobVerifier } from "../../model/objects/standalone/blob-verifier.ts";
import type { CleanUpCoordinator } from "../../model/objects/standalone/clean-up/coordinator.ts";
import type { Participant } from "../../model/objects/standalone/clean-up/participant.ts";
import type { LostBlobs } from "../../model/objects/standalone/lost-blobs.ts";
import type { UniqueObjects } from "../../model/objects/unique-objects.ts";
import type { LostFiles } from "../../model/objects/verify/lost-files.ts";
import type { Verifier } from "../../model/objects/verify/verifier.ts";
import type { IndexStatus } from "../../model/sql-index/sql-index.ts";
import type { Access } from "../access/access.ts";
import type { AdminSessions } from "../access/admin-sessions.ts";
import type { BrowserCheck } from "../access/browser-check.ts";
import type { Logins } from "../access/logins.ts";
import type { SecretCheck } from "../access/secret-check.ts";
import type { TemporaryCredentials } from "../access/temporary-credentials.ts";
import type { WebIdentities } from "../access/web-identity.ts";
import type { Html } from "../http/html.ts";
import type { EncryptedBackup } from "../schemas/backup.ts";
import type { ContinuousBackupStatus } from "../schemas/continuous-backup.ts";
import type { Figures } from "../schemas/figures.ts";
import type { Actions } from "./actions.ts";
import type { AuditFile } from "./audit/audit-file.ts";
import type { BackupSeals } from "./backup-seals.ts";
import type { BlobContext, PeerContext, RequestContext } from "./blob-context.ts";

/** One request for objects on the main port or the Cockatiel port. */
export interface ObjectExchange {
  readonly context: ObjectApiContext;
  readonly req: IncomingMessage;
  readonly res: ServerResponse;
}

/** The page about the cluster. */
export interface LivePage {
  page(): Promise<Html>;
  /** Sends server-sent events until the browser disconnects. Throws OVERLOADED. */
  watch(res: ServerResponse): void;
}

export type Check = "process" | "node" | "main port" | "downloads" | "uploads";

/**
 * Answers a health probe. Never rejects. With `isStopping`, the status is 412 unless all nodes of this machine may
 * stop.
 */
export type HealthCheck = (check: Check, isStopping: boolean) => Promise<{ status: number; text: string }>;

/** Rejects with UNAUTHORIZED or FORBIDDEN if the port needs an access key for metrics (CASK_PUBLIC_METRICS). */
export type MetricsHandler = (req: IncomingMessage, res: ServerResponse, extension?: MetricsExtension) => Promise<void>;

/** What MinIO's paths add to the metrics page. */
export interface MetricsExtension {
  /** Returns false if the request must have the usual credentials. */
  admit(): Promise<boolean>;
  furtherMetrics(): Promise<string>;
}

/** What the APIs above the blobs get. Each extends it with its own dependencies, which `node/contexts.ts` supplies. */
export interface BaseContext extends RequestContext {
  readonly objects: Objects;
  readonly access: Access;
}

/** The S3 port, including STS and `mc admin`. */
export interface S3Context extends BaseContext {
  readonly multipart: MultipartUploads;
  readonly accessTimes: AccessTimes;
  readonly browsers: BrowserCheck;
  readonly storedKeys: StoredKeys;
  readonly policies: StoredPolicies;
  readonly temporary: TemporaryCredentials;
  readonly view: Cluster["view"];
  /** The OIDC verifier, or null without CASK_OPENID_URL. */
  readonly webIdentities: WebIdentities | null;
  readonly targets: Pick<Targets, "names" | "test">;
  readonly random: Random;
  readonly checkHealth: HealthCheck;
  readonly sendMetrics: MetricsHandler;
  /** See `minioMetricsAt`. */
  readonly minioMetrics: (path: string) => Promise<string>;
  /** Asks all nodes for the space of their disks. The result is by UUID, and lacks those that do not respond. */
  readonly driveSpace: () => Promise<ReadonlyMap<string, { readonly freeBytes: number; readonly totalBytes: number }>>;
  /** Host names of this node, for virtual-hosted style requests. */
  readonly hosts: readonly string[];
  /** Whether the operator has named `localhost` as such a host, so that every name below it is a bucket. */
  readonly isLocalhostListed: boolean;
  /** What CASK_MINIO_COMPAT means at the moment. */
  readonly minioCompat: boolean | "hint" | "unknown";
  /** Whether the operator declares the disks encrypted (CASK_ENCRYPTED_DISKS). */
  readonly hasEncryptedDisks: boolean;
  /** CASK_S3_API_PATH, without a slash at the end. */
  readonly s3ApiPath: string;
  /** CASK_S3_API_REGION. Clients may use any region. They learn this one if they ask. */
  readonly s3Region: string;
  /** The default CORS origins (CASK_S3_API_ORIGINS). */
  readonly s3Origins: readonly string[];
  /** The address to which browsers are redirected (CASK_CONSOLE_URL). */
  readonly consoleUrl: string | undefined;
  readonly mainPort: () => number;
}

/** Any route that can answer a browser with a console page. */
export interface PageContext extends BaseContext {
  readonly actions: Actions;
  readonly cluster: Cluster;
  readonly version: string;
  /** The node's settings, as `/config/` shows them. Secrets appear as "set". */
  readonly settings: ReadonlyArray<{
    readonly name: string;
    readonly value: string;
    readonly inWords?: string | undefined;
    readonly meaning: string;
  }>;
}

/** `/files/` and its pages, the build caches, and Cockatiel's API. */
export interface ObjectApiContext extends PageContext, Pick<S3Context, "targets" | "hasEncryptedDisks" | "s3Origins"> {
  readonly get: Get;
  readonly multipart: MultipartUploads;
  readonly accessTimes: AccessTimes;
  readonly cacheObjects: CacheObjects;
  readonly uniqueObjects: UniqueObjects;
}

/** The dashboard, the login page, and the pages about this node. */
export interface ConsoleContext extends PageContext, BlobContext {
  readonly dashboard: LivePage;
  readonly status: StatusContext;
  readonly logins: Logins;
  readonly sessions: AdminSessions;
  readonly logRing: Pick<LogRing, "lines">;
}

/** What other nodes ask about metadata, clean-ups and health. */
export interface MemberContext extends PeerContext, BaseContext {
  readonly actions: Pick<Actions, "stateOf">;
  readonly cleanUp: Pick<Participant, "answer">;
  readonly exchange: Pick<Exchange, "answerFetch" | "answerAnnouncement">;
  readonly decider: Pick<Decider, "decide">;
  readonly comparison: MetadataAntiEntropy;
  readonly storedKeys: Pick<StoredKeys, "sealIds">;
  readonly status: StatusContext;
  readonly figures: FiguresSource;
}

/** Administration of the cluster. Much of it acts on the parts that the status reports. */
export interface OperatorContext extends PageContext, StatusContext {
  readonly secrets: SecretCheck;
  readonly sessions: AdminSessions;
  readonly backupSeals: BackupSeals;
  readonly webIdentities: S3Context["webIdentities"];
  readonly encryptedBackup: () => EncryptedBackup | undefined;
  readonly backupHold: BackupHold;
  readonly storedKeys: StoredKeys;
  readonly policies: StoredPolicies;
  readonly heartbeat: Pick<Heartbeat, "receive">;
  readonly forget: Pick<Forget, "find" | "forget">;
  readonly verifier: Verifier;
  readonly journal: UploadJournal;
  readonly blobListing: BlobListing;
  readonly blobVerifier: BlobVerifier;
  readonly cleanUp: CleanUpCoordinator;
  /** The buckets of build caches. */
  readonly cacheBuckets: readonly string[];
  readonly coordinator: Coordinator;
  readonly placements: Placements;
  readonly localPeer: LocalPeer;
  readonly get: Get;
  readonly multipart: MultipartUploads;
  readonly targets: Pick<Targets, "names" | "test">;
  readonly sendMetrics: MetricsHandler;
}

/** See `ClusterFigures`. */
export interface FiguresSource {
  read(): Promise<Figures | null>;
  report(): Promise<Figures>;
}

/** The sources of `/status/`, health checks, gauges and the dashboard. */
export interface StatusContext extends BaseContext {
  readonly version: string;
  readonly cluster: Cluster;
  readonly epochs: Pick<Epochs, "trusted">;
  readonly departures: Pick<Departures, "retire" | "removable">;
  /** Null if this node has no cluster secret, and so can't join a cluster. */
  readonly join: Pick<Join, "joinNow" | "hasTried"> | null;
  readonly gossip: () => GossipStatus | null;
  readonly backend: Pick<Backend, "stage" | "store">;
  readonly backendKind: string;
  /** The network file system that holds the metadata database, or null. */
  readonly metadataShare: string | null;
  /** Returns a digest of the cluster secrets, which no client may see. */
  readonly secretsDigest: () => string;
  /** See `diskIdOf`. */
  readonly diskId: string | undefined;
  /** Returns the volume to which MinIO has written since its takeover, or null. */
  readonly volumeTouchedByMinio: () => string | null;
  /** Returns why files with settings or certificates were refused at their last reload. */
  readonly refusedReloads: () => readonly string[];
  /** Returns the first to expire of the certificates that this node serves and their authorities, if it has TLS. */
  readonly certificate: () => Pick<X509Certificate, "subject" | "validFromDate" | "validToDate"> | undefined;
  readonly s3Figures: () => S3Figures | null;
  readonly writes: WriteState;
  readonly put: Put;
  readonly cache: BlobCache;
  readonly replicator: Replicator;
  readonly antiEntropy: Pick<AntiEntropy, "status" | "drain" | "progress" | "compareNow" | "audit" | "auditObstacle">;
  readonly gaps: ReplicaGaps;
  readonly twins: Pick<Twins, "openCount">;
  readonly erasure: Pick<Erasure, "status" | "remains">;
  readonly orphans: Orphans;
  readonly lostFiles: Pick<LostFiles, "counts" | "search">;
  readonly lostBlobs: Pick<LostBlobs, "counts" | "search" | "report" | "noteWitnessed">;
  readonly blobCounter: Pick<BlobCounter, "totals" | "sums" | "count">;
  /** Returns the state of the SQL index, or null without CASK_INDEX. */
  readonly indexStatus: () => IndexStatus | null;
  /** Returns the state of the continuous backup, or null without CASK_BACKUP. */
  readonly backupStatus: () => ContinuousBackupStatus | null;
  readonly webhooks: Pick<Webhooks, "status" | "skip" | "replay">;
  /** The audit log, or undefined without CASK_AUDIT_LOG. */
  readonly auditFile: Pick<AuditFile, "status"> | undefined;
  readonly declaredBuckets: { readonly areAwaited: boolean };
  readonly workers: readonly Worker[];
}

/** The APIs that share the main port. Only its router sees all of them. */
export interface MainPortContexts {
  readonly blobs: BlobContext & BaseContext;
  readonly files: ObjectApiContext;
  readonly pages: ConsoleContext;
  readonly peers: MemberContext;
  readonly operators: OperatorContext;
  readonly browsers: BrowserCheck;
}
