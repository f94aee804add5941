/** Limits that several parts share. The unit is the last word of the name. */

export const KIB = 1024;
export const MIB = 1024 * KIB;

export const DAY_MS = 86_400_000;

/**
 * Blobs up to this size are hashed before their first byte is sent. Larger ones are streamed. An object of
 * 1 MiB fits with its footer.
 */
export const WHOLE_BLOB_MAX_BYTES = MIB + 64 * KIB;
/** Uploads up to this size are added to the cache. */
export const CACHED_UPLOAD_MAX_BYTES = 64 * KIB;
/** Size of one disk read. Each slow reader of a large blob holds one such buffer. */
export const READ_CHUNK_BYTES = 64 * KIB;
/**
 * A large blob is verified in blocks of this size, after a first one of READ_CHUNK_BYTES. Part of the stored format.
 */
export const READ_BLOCK_BYTES = 256 * KIB;
/** Readers of large blobs use buffers of this size while their total is within the memory budget. */
export const READ_LARGE_CHUNK_BYTES = MIB;
/** Free space is checked after this much was written, counting all small uploads together. */
export const SPACE_CHECK_EVERY_BYTES = 8 * MIB;

/** Such a blob costs less than its request. So reads share one too, and it never waits for larger blobs. */
export const TINY_BLOB_MAX_BYTES = 16 * KIB;
/** Blobs up to this size are sent to other nodes in batches, and by default stored in segments. */
export const PACKED_BLOB_MAX_BYTES = 512 * KIB;
/** One request to another node. Nodes of 0.11.0 refuse more. */
export const BATCH_MAX_COUNT = 64;
export const BATCH_MAX_BYTES = PACKED_BLOB_MAX_BYTES;
/** Time to connect to a peer. */
export const PEER_CONNECT_TIMEOUT_MS = 1_000;
/** Time limit for requests that need almost no disk access. */
export const PEER_ASK_TIMEOUT_MS = 1_500;
/** Time without progress after which a request to a peer is canceled. */
export const PEER_STALL_TIMEOUT_MS = 3_000;
/** Time for a peer to make a replica durable: PEER_STALL_TIMEOUT_MS, and its size at this rate. */
export const PEER_SYNC_MIN_BYTES_PER_MS = 20_000;
/** If a peer has not begun to answer a GET after this time, the next one is asked too. */
export const GET_HEDGE_MS = 250;
/**
 * A job of a send thread that takes longer is recalled. The main thread then finds out whether the disk is slow or
 * hangs.
 */
export const SEND_JOB_TIMEOUT_MS = 500;
/** Time limit for the local disk. A GET asks other nodes earlier. */
export const LOCAL_READ_TIMEOUT_MS = 5_000;
/** Keys per existence request. */
export const HAS_KEYS_MAX_COUNT = 1_000;
/** Keys per confirmation request. */
export const VOUCH_KEYS_MAX_COUNT = 200;
/** Total size of these blobs, because each asked node reads them all. */
export const VOUCH_BYTES_MAX = 64 * MIB;
/** The time limit for a request to vouch for replicas. The time to read them at VOUCH_MIN_BYTES_PER_MS is added. */
export const VOUCH_TIMEOUT_MS = 10_000;
export const VOUCH_MIN_BYTES_PER_MS = 10_000;
/** With up to this many members, a node may as well ask all the others. */
export const SMALL_CLUSTER_MAX_COUNT = 6;

/** Key ranges per digest request. */
export const DIGEST_RANGES_MAX_COUNT = 1_000;
/** Keys per page when a range is listed. */
export const KEYS_PAGE_MAX_COUNT = 2_000;
/** Lost standalone blobs that are reported at a time. Each takes a record on every node. */
export const MISSING_BLOBS_MAX_COUNT = 10_000;
/** JSON and form bodies of routes that accept no blobs. */
export const SMALL_BODY_MAX_BYTES = 256 * KIB;
/** New members contacted over HTTP concurrently. */
export const INTRODUCTIONS_CONCURRENCY = 32;
/** Concurrent requests and connections of a node. */
export const CONNECTIONS_MAX_COUNT = 10_000;
/** Known members. Further ones are refused. */
export const MEMBERS_MAX_COUNT = 1_000;
/** Minimum and maximum wait of a failing worker. */
export const WORKER_BACKOFF_MIN_MS = 100;
export const WORKER_BACKOFF_MAX_MS = 60_000;
/** S3 refuses a signed request if the clocks of client and node differ by more. */
export const SIGNATURE_SKEW_MAX_MS = 15 * 60_000;
/** Time for active requests after SIGTERM. */
export const STOP_TIMEOUT_MS = 10_000;
/** After so many failed uploads in a row, a node is not ready for this time after the last. */
export const UPLOADS_FAILING_COUNT = 3;
export const UPLOADS_FAILING_MS = 30_000;
/** Concurrent incoming gossip connections. memberlist refuses the 128th push/pull. */
export const GOSSIP_STREAMS_MAX_COUNT = 128;
/** If a gossip timer fires this late, the process was paused or is overloaded. */
export const GOSSIP_LAG_MIN_MS = 250;
/** Size of a member's metadata in gossip, as in memberlist. */
export const GOSSIP_METADATA_BYTES = 512;

/** The part of it besides UUID, base URL, zone, and secret. */
export const GOSSIP_METADATA_REST_BYTES = 280;
/** Keys whose repair is retried, and the wait before the first retry. It doubles each time. */
export const REPAIR_RETRIES_MAX_COUNT = 10_000;
export const REPAIR_RETRY_MS = 5_000;
/** Keys repaired together, with one request per node. */
export const REPAIR_BATCH_COUNT = 64;
/** Wait after a trim without enough confirmations, multiplied by a random number from 1 to 2. */
export const TRIM_RETRY_MS = 60_000;
export const TRIM_IDLE_MS = 1_000;
/** Time for the server to copy an object or to complete a multipart upload. */
export const S3_COMPLETE_MS = 120_000;
/** Objects per page of a listing, as limited by S3. */
export const S3_PAGE_MAX_COUNT = 1_000;
/** Size of one read when a segment is scanned for records. */
export const SEGMENT_SCAN_BYTES = MIB;
