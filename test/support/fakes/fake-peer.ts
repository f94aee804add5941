import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import { isInRange, type KeyDigest, type KeyRange } from "../../../src/core/key-range.ts";
import type { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import type {
  BlobBody,
  BlobSource,
  ByteRange,
  Deletion,
  KeysPage,
  PutReceipt,
  RemotePeer,
  ReplicaStatus,
  Vouch,
  VouchRequest,
} from "../../../src/dht/peer/peer.ts";
import { KeyTable } from "../../../src/dht/storage/key-table.ts";
import { pooledBytes } from "../storage/pooled-bytes.ts";

export type Behaviour = "good" | "absent" | "failing" | "hanging" | "corrupt";

/** A peer in memory that can fail in every way in which a real one does. */
export class FakePeer implements RemotePeer {
  readonly uuid: string;
  isGo = false;
  unreachableBecause: string | null = null;
  readonly blobs = new Map<string, Buffer>();
  /** The blobs that this peer reports as deleted. */
  readonly deletions = new Map<Key, Deletion>();
  store: string;
  onGet: Behaviour = "good";
  /** If set, fetched blobs arrive in a buffer of this pool, as from a disk. */
  pool: BufferPool | undefined;
  onPut: "good" | "failing" | "hanging" | "collision" | "no-space" = "good";
  onHas: "good" | "failing" | "hanging" | "unknown" | "quarantined" = "good";
  gets = 0;
  /** The result of batched fetches. "alone" means that fetches are not batched. */
  onGetTogether: Behaviour | "alone" = "alone";
  gotTogether = 0;
  puts = 0;
  asks = 0;
  readonly hashResults: string[] = [];

  readonly baseUrl: string;
  onVouch: (key: Key) => Vouch = (key) =>
    this.blobs.has(key) ? { vouched: true, store: this.store } : { vouched: false, reason: "has no replica" };
  readonly vouchRequests: VouchRequest[] = [];

  constructor(uuid: string, baseUrl = `http://${uuid}`) {
    this.uuid = uuid;
    this.baseUrl = baseUrl;
    this.store = `store of ${uuid}`;
  }

  async put(key: Key, source: BlobSource, signal?: AbortSignal): Promise<PutReceipt> {
    this.puts++;
    if (this.onPut === "hanging") await hang(signal);
    if (this.onPut === "failing") throw new CaskError("PEER_FAILED", `${this.uuid} is broken`);
    if (this.onPut === "no-space") throw new CaskError("NO_SPACE", `${this.uuid} is full`);
    if (this.onPut === "collision") throw new CaskError("KEY_COLLISION", "other bytes are there");
    const parts: Uint8Array[] = [];
    for await (const chunk of source.read()) parts.push(chunk);
    const outcome = this.blobs.has(key) ? "known" : "stored";
    this.blobs.set(key, Buffer.concat(parts));
    return { store: this.store, outcome };
  }

  async get(key: Key, range?: ByteRange, signal?: AbortSignal): Promise<BlobBody | null> {
    this.gets++;
    if (this.onGet === "hanging") await hang(signal);
    if (this.onGet === "failing") throw new CaskError("PEER_FAILED", `${this.uuid} is broken`);
    const bytes = this.blobs.get(key);
    if (!bytes || this.onGet === "absent") return null;
    const wrong = Buffer.from(bytes);
    if (this.onGet === "corrupt") wrong[wrong.length - 1] = (wrong.at(-1) as number) ^ 1;
    const sent = range ? wrong.subarray(range.start, range.end + 1) : wrong;
    return {
      sizeBytes: bytes.length,
      isVerified: range !== undefined,
      chunks: this.pool ? inPiece(this.pool, sent) : inChunks(sent),
      close: () => undefined,
      hashed: async (result) => void this.hashResults.push(result),
    };
  }

  getTogether(key: Key): Promise<Buffer | null> | null {
    if (this.onGetTogether === "alone") return null;
    this.gotTogether++;
    if (this.onGetTogether === "hanging") return new Promise(() => undefined);
    const bytes = this.blobs.get(key);
    if (!bytes || this.onGetTogether !== "good")
      return Promise.resolve(this.onGetTogether === "corrupt" ? Buffer.from("others") : null);
    return Promise.resolve(bytes);
  }

  async has(keys: readonly Key[], signal?: AbortSignal): Promise<ReplicaStatus[]> {
    this.asks++;
    if (this.onHas === "hanging") await hang(signal);
    if (this.onHas === "failing") throw new CaskError("PEER_FAILED", `${this.uuid} is broken`);
    if (this.onHas === "quarantined")
      return keys.map(() => ({ state: "unknown", reason: "in quarantine", lacking: true, wasStored: true }));
    if (this.onHas === "unknown") return keys.map(() => ({ state: "unknown", reason: "told to" }));
    return keys.map((key) => {
      const bytes = this.blobs.get(key);
      const deleted = this.deletions.get(key);
      if (!bytes) return { state: "absent", ...(deleted && { deleted }) };
      return { state: "present", sizeBytes: bytes.length, verifiedAtMs: null, store: this.store };
    });
  }

  async vouch(request: VouchRequest): Promise<Vouch[]> {
    this.vouchRequests.push(request);
    return request.keys.map((key) => this.onVouch(key));
  }

  async digests(ranges: readonly KeyRange[]): Promise<KeyDigest[]> {
    this.asks++;
    if (this.onHas === "failing") throw new CaskError("PEER_FAILED", `${this.uuid} is broken`);
    const table = this.table();
    return ranges.map((range) => table.digest(range));
  }

  async keysIn(range: KeyRange): Promise<KeysPage> {
    this.asks++;
    return { keys: ([...this.blobs.keys()] as Key[]).filter((key) => isInRange(key, range)).sort(), more: false };
  }

  async close(): Promise<void> {
    await Promise.resolve();
  }

  private table(): KeyTable {
    const table = new KeyTable();
    for (const key of this.blobs.keys()) table.insert(key as Key);
    return table;
  }
}

async function* inPiece(pool: BufferPool, bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield pooledBytes(pool, bytes);
}

async function* inChunks(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 65_536) yield bytes.subarray(at, at + 65_536);
}

function hang(signal?: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    if (signal?.aborted) reject(signal.reason);
    signal?.addEventListener("abort", () => reject(signal.reason));
  });
}
