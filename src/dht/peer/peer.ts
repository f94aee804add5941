import type { Key } from "../../core/key.ts";
import type { KeyDigest, KeyRange } from "../../core/key-range.ts";
import type { ReplicaPurpose } from "../../core/space-policy.ts";
import type { CleanUpAnswer, CleanUpRequest } from "./clean-up-protocol.ts";
import type { JournalCursor, JournalPage } from "./journal-protocol.ts";
import type { Messenger } from "./messages.ts";
import type { BlobShare, SampleAnswer } from "./sample-protocol.ts";

/** The bytes from `start` to `end`, both inclusive, as in HTTP. */
export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

/** The bytes of an upload. They can be read repeatedly and concurrently until the upload ends. */
export interface BlobSource {
  readonly sizeBytes: number;
  read(): AsyncIterable<Uint8Array>;
  /** Returns all bytes if they are in memory. They may be freed as soon as `put` has settled. */
  inMemory?(): Uint8Array | undefined;
  /** Set if the receiver is on this machine, and may read the bytes itself. */
  readonly sharedFile?: SharedStage | undefined;
}

/** A staged upload, as another drive's node finds it. */
export interface SharedStage {
  /** The base URL of this node. */
  readonly stagedBy: string;
  /** See `Stage.fileName`. */
  readonly name: string;
  /** Called whenever the receiver reports that it is still at work. */
  readonly onProgress: () => void;
}

/** Must be verified, unless `isVerified` is set. Iterate `chunks` to the end or call `close`. */
export interface BlobBody {
  /** Size of the whole blob, also for a range. */
  readonly sizeBytes: number;
  /** Rejects if there are fewer or more bytes than announced. */
  readonly chunks: AsyncIterable<Uint8Array>;
  close(): void;
  /** Must be called after the whole blob was hashed. A corrupt local replica is quarantined. */
  hashed(result: "verified" | "corrupt"): Promise<void>;
  /** True if each byte is verified before `chunks` yields it. */
  readonly isVerified?: boolean;
  /** Whether a large blob belongs to an object. Must be called before `close`. */
  readonly isOfFile?: (() => Promise<boolean>) | undefined;
  /** Set if the body is read from a file of this node. */
  readonly file?: ReplicaFile | undefined;
}

/** The open file of a replica, and the fingerprints of its blocks. */
export interface ReplicaFile {
  readonly key: Key;
  readonly sizeBytes: number;
  readonly fingerprints: Uint8Array;
  /** Must be called while the file is open. It then stays open until `use` has ended, even if its body is closed. */
  borrow<T>(use: (fd: number) => Promise<T>): Promise<T>;
  /** Yields the verified bytes of any range, while the file is open. */
  read(range: ByteRange): AsyncIterable<Uint8Array>;
}

/** The result of storing a replica. `store`: the volume. Replicas are counted by volume. */
export interface PutReceipt {
  readonly store: string;
  readonly outcome: "stored" | "known" | "replaced";
}

/** Why a node refuses replicas of a blob. Garbage collection is final, whereas an operator can lift a ban. */
export type Deletion = "collected" | "banned";

/** A node's note that a clean-up has deleted a blob. */
export interface Tombstone {
  /** Identifies the run, and is greater for a later one. */
  readonly run: number;
  /** How many members took part, each with such a note. */
  readonly memberCount: number;
  /** The run has not confirmed that all members have deleted their replicas. A single one may be left. */
  readonly isPartial?: true;
}

export type ReplicaStatus = StoredStatus & {
  /** The node is receiving the blob, or sending the replicas of its upload. */
  readonly inTransit?: true;
  /** The node has no replica, and would refuse one. */
  readonly deleted?: Deletion;
  /** The node has had no replica since a clean-up, but would accept one. */
  readonly tombstone?: Tombstone;
};

/** What a node knew of its cluster when it found that it has no replica. */
export interface Standpoint {
  /** A digest of its members. If this node knows fewer, the others may have the blob. */
  readonly members: string;
  /** See `Epochs`. */
  readonly epoch: number;
}

/** `verifiedAtMs`: wall clock, or null if it was not hashed since the node started. */
type StoredStatus =
  | {
      readonly state: "present";
      /** Null for Go nodes, which do not report it. */
      readonly sizeBytes: number | null;
      readonly verifiedAtMs: number | null;
      readonly store: string;
    }
  /** `store`: the volume that was searched. */
  | ({ readonly state: "absent"; readonly store?: string } & Partial<Standpoint>)
  /** `lacking`: no replica, but the blob may exist. `wasStored`: in quarantine, or vanished. */
  | { readonly state: "unknown"; readonly reason: string; readonly lacking?: true; readonly wasStored?: true };

/**
 * `nonce`: echoed, so that responses to earlier requests are rejected. The other fields describe
 * the requester's view of the cluster; a node with another view refuses.
 */
export interface VouchRequest {
  readonly nonce: string;
  readonly replication: number;
  readonly maxReplication: number;
  /** Digest of all nodes on the ring with their weights. */
  readonly ring: string;
  readonly keys: readonly Key[];
}

/**
 * `vouched`: since the request arrived, the node has hashed its replica, it matched, it is still
 * stored, and the node was at no time trimming the key itself. `store`: the volume.
 */
export type Vouch =
  { readonly vouched: true; readonly store: string } | { readonly vouched: false; readonly reason: string };

export interface ReplicaDescription {
  readonly sizeBytes: number;
  /** The blob ends with a footer. Any other one is a standalone blob. */
  readonly isObjectData: boolean;
}

export interface HasOptions {
  /**
   * The node may say "absent" from its inventory, which saves two requests to S3 for each key. The worst result of a
   * wrong answer must be a replica that is sent needlessly.
   */
  readonly trustsInventory?: boolean;
}

export type OnAbsent = (status: ReplicaStatus) => void;

export interface KeysPage {
  readonly keys: readonly Key[];
  /** There are more keys in the range after the last one. */
  readonly more: boolean;
}

/**
 * What every holder of replicas does, also a Go node.
 *
 * `get` returns null if the key is absent and rejects for every other problem. Every call ends with
 * a response, an error or a timeout; `signal` ends it earlier.
 */
interface ReplicaRequests {
  readonly uuid: string;
  /**
   * Stores a replica. When the promise resolves, it is durable and matches `key`. Rejects with
   * KEY_MISMATCH, KEY_COLLISION, DELETED, READ_ONLY, NO_SPACE, STORAGE_FAILED, OVERLOADED,
   * PEER_FAILED or PEER_SLOW, among others. `purpose` decides how much of its space the node gives; by default
   * "upload".
   */
  put(key: Key, source: BlobSource, signal?: AbortSignal, purpose?: ReplicaPurpose): Promise<PutReceipt>;
  /**
   * The holder verifies the bytes of a range, for which it may have to read the whole replica. Unless the body has
   * `isVerified`, they may still have been damaged in transit. If another node has no replica, it may tell
   * `onAbsent` what `has` would say, which saves that request.
   */
  get(key: Key, range?: ByteRange, signal?: AbortSignal, onAbsent?: OnAbsent): Promise<BlobBody | null>;
  /** Returns statuses in the order of the keys. At most HAS_KEYS_MAX_COUNT keys. */
  has(keys: readonly Key[], signal?: AbortSignal, options?: HasOptions): Promise<ReplicaStatus[]>;
}

/** What repair asks. Go nodes have no `vouch`, and reject the others with NOT_BUILT. */
interface RepairRequests {
  /** Asks the peer to verify and keep up to VOUCH_KEYS_MAX_COUNT replicas. Their total `sizeBytes` sets the timeout. */
  vouch?(request: VouchRequest, sizeBytes: number, signal?: AbortSignal): Promise<Vouch[]>;
  /**
   * Returns the digests of up to DIGEST_RANGES_MAX_COUNT ranges. Rejects with DONT_KNOW while the peer lists its blobs.
   */
  digests(ranges: readonly KeyRange[], signal?: AbortSignal): Promise<KeyDigest[]>;
  /** The first KEYS_PAGE_MAX_COUNT keys of a range. Rejects with DONT_KNOW, too. */
  keysIn(range: KeyRange, signal?: AbortSignal): Promise<KeysPage>;
}

/** A node that stores replicas: this one (the local peer) or another one (HTTP or Go peer). */
export interface Peer extends ReplicaRequests, RepairRequests {
  readonly isGo: boolean;
  /** Reads a small replica together with others. Not verified. Null: call `get`. */
  getTogether?(key: Key): Promise<Buffer | null> | null;
  /**
   * Describes up to HAS_KEYS_MAX_COUNT replicas, in the order of the keys. Null stands for one that is absent or
   * unreadable.
   */
  describe?(keys: readonly Key[], signal?: AbortSignal): Promise<(ReplicaDescription | null)[]>;
  /** Returns a sample of another node's standalone blobs. Nodes of 0.11 send none, so it rejects. */
  sample?(signal?: AbortSignal): Promise<SampleAnswer>;
  /** See `countOwnShare`. */
  share?(signal?: AbortSignal): Promise<BlobShare | null>;
  /** Returns the standalone blobs that another node has acknowledged since the cursor. */
  readJournal?(after: JournalCursor | undefined, signal?: AbortSignal): Promise<JournalPage>;
  /** Carries out one step of a clean-up of blobs. Nodes before 0.12 reject it. */
  cleanUp?(request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer>;
  /** Returns the peer's placement table as JSON, or null if it has none. */
  fetchTable?(signal?: AbortSignal): Promise<unknown>;
  /** Removes the replica that a rejected upload has stored. See `Twins`. */
  withdraw?(key: Key): Promise<void>;
  readonly lastHeardMs?: number;
  /** Like `lastHeardMs`, but a peer that reports hanging storage gives no sign of life. */
  readonly signOfLifeMs?: number;
  /** Whether replicas on their way to the peer are held up by the network, and not by the peer itself. */
  readonly isLinkBusy?: boolean;
  /** Why no request gets a response from the peer; null if some do. */
  readonly unreachableBecause?: string | null;
  /** Carries the messages of higher layers. Undefined for Go nodes, and for this node as its own peer. */
  readonly member?: Messenger;
}

/** Another node, to which this one keeps connections. */
export interface RemotePeer extends Peer {
  readonly baseUrl: string;
  close(): Promise<void>;
}

export function sourceOfBytes(bytes: Uint8Array): BlobSource {
  return {
    sizeBytes: bytes.length,
    inMemory: () => bytes,
    async *read() {
      yield bytes;
    },
  };
}
