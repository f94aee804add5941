/** What the routes of the blob cluster get. Nothing here knows objects, metadata or access keys. */
import type { IncomingMessage } from "node:http";
import type { Clock } from "../../core/async/clock.ts";
import type { Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import type { Get } from "../../dht/blobs/get.ts";
import type { OwnSample } from "../../dht/blobs/own-sample.ts";
import type { Put } from "../../dht/blobs/put.ts";
import type { UploadJournal } from "../../dht/blobs/upload-journal.ts";
import type { Cluster } from "../../dht/cluster/cluster.ts";
import type { Heartbeat } from "../../dht/cluster/heartbeat.ts";
import type { Placements } from "../../dht/cluster/placements.ts";
import type { Peer } from "../../dht/peer/peer.ts";
import type { BlobShare } from "../../dht/peer/sample-protocol.ts";
import type { ForegroundLoad } from "../../dht/repair/foreground-load.ts";
import type { BlobFates } from "../../dht/replica/blob-fates.ts";
import type { LocalPeer } from "../../dht/replica/local-peer.ts";
import type { VouchServer } from "../../dht/replica/vouch-server.ts";
import type { WriteState } from "../../dht/replica/write-state.ts";
import type { Backend } from "../../dht/storage/backend.ts";
import type { SiblingDrives } from "../../dht/storage/disk/sibling-drive.ts";
import type { SecretCheck } from "../access/secret-check.ts";
import type { Metrics } from "./metrics.ts";
import type { Traffic } from "./traffic.ts";

/** What every route gets. */
export interface RequestContext {
  readonly metrics: Metrics;
  readonly foreground: ForegroundLoad;
  readonly traffic: Traffic;
  readonly readTimeoutMs: number;
  readonly writeTimeoutMs: number;
  readonly maxUploadBytes: number;
  readonly clock: Clock;
  readonly log: Logger;
}

/** What the layers above decide about blobs. */
export interface BlobRules {
  /** Throws if the cluster takes no blobs. `isRestored`: the upload comes from a backup. */
  assertUploadAllowed(isRestored: boolean): void;
  /** Called before an upload is acknowledged. Never rejects. */
  noteStored(key: Key): Promise<void>;
  /** Whether `assertNotBanned` must be asked. */
  mayBeBanned(key: Key): boolean;
  assertNotBanned(key: Key): Promise<void>;
  /** Saves the blob from a clean-up. */
  noteRead(key: Key): Promise<void>;
  /** Whether everybody may read blobs, so that shared caches may keep the response. */
  isPublic(req: IncomingMessage): boolean;
}

/** Routes that address blobs by their hash. */
export interface BlobContext extends RequestContext {
  readonly cluster: Cluster;
  readonly get: Get;
  readonly put: Put;
  readonly fates: BlobFates;
  readonly rules: BlobRules;
}

/** What other nodes ask about replicas. */
export interface PeerContext extends RequestContext {
  readonly cluster: Cluster;
  readonly heartbeat: Pick<Heartbeat, "receive">;
  readonly placements: Placements;
  readonly secrets: SecretCheck;
  readonly backend: Pick<Backend, "stage" | "store">;
  readonly writes: WriteState;
  readonly localPeer: LocalPeer;
  readonly lookUp: Peer["has"];
  readonly ownSample: Pick<OwnSample, "answer">;
  readonly ownShare: (signal: AbortSignal) => Promise<BlobShare | null>;
  readonly siblingDrives: SiblingDrives;
  readonly removeReplica: (key: Key) => Promise<void>;
  readonly journal: UploadJournal;
  readonly vouchServer: VouchServer;
}
