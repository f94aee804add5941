import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { ByteBudget } from "../../core/memory/byte-budget.ts";
import type { BlobBody, ByteRange } from "../peer/peer.ts";
import type { Generation, StoredBlob } from "../storage/backend.ts";
import { BlockFingerprints, FINGERPRINTED_BLOB_MIN_BYTES, type Fingerprints } from "./fingerprints.ts";
import { matchingChunks } from "./matching-chunks.ts";
import { decodeFingerprints, encodeFingerprints, storedLength } from "./stored-fingerprints.ts";
import { isSmall, verify } from "./verify.ts";

/**
 * When a block does not match its fingerprint, the whole replica is hashed. The read waits this long for the result
 * before it fails, and the hashing then continues in the background.
 */
const REHASH_WAIT_MS = 1_000;

export interface ReplicaReaderOptions {
  readonly uuid: string;
  readonly fingerprints: Fingerprints;
  readonly open: (key: Key) => Promise<StoredBlob | null>;
  readonly inTime: <T>(work: Promise<T>, ms: number) => Promise<T>;
  readonly readInTime: <T>(key: Key, read: Promise<T>) => Promise<T>;
  readonly inTimeChunks: (key: Key, chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
  /** Called after a whole replica was compared with its key. */
  readonly onHashed: (key: Key, generation: Generation, result: "verified" | "corrupt") => Promise<void>;
  readonly log: Logger;
}

/**
 * Decides how an open replica is verified: block by block against its fingerprints if it has some, or else by its hash.
 * Closing a body that a method returns also closes the replica.
 */
export class ReplicaReader {
  private readonly options: ReplicaReaderOptions;
  private readonly verifying = new Map<string, Promise<Buffer | null>>();
  private readonly budget = new ByteBudget(memorySizes().collectedBlockBytes);

  constructor(options: ReplicaReaderOptions) {
    this.options = options;
  }

  /**
   * Reads a whole replica. A large one without fingerprints is hashed before its first byte is sent. Failing at the end
   * would be too late, because a client that resumes the download keeps the corrupt bytes that it has received.
   */
  async whole(key: Key, blob: StoredBlob): Promise<BlobBody> {
    const { sizeBytes } = blob;
    if (isSmall(sizeBytes)) return this.inOnePass(key, blob);
    return this.range(key, blob, { start: 0, end: sizeBytes - 1 });
  }

  /**
   * Reads a whole replica without hashing it beforehand. If it has no fingerprints, the caller must hash the body, and
   * learns of corruption only at its end.
   */
  async inOnePass(key: Key, blob: StoredBlob): Promise<BlobBody> {
    const { sizeBytes, generation } = blob;
    const known = await this.fingerprintsOf(key, blob);
    if (!known) {
      const isLarge = sizeBytes >= FINGERPRINTED_BLOB_MIN_BYTES;
      return this.unverified(key, blob, isLarge ? new BlockFingerprints(sizeBytes) : undefined);
    }
    const body = this.checkedBody(key, blob, { start: 0, end: sizeBytes - 1 }, known);
    // The scrub hashes the body even though its fingerprints are checked, so pass that result on.
    return { ...body, hashed: (result) => this.options.onHashed(key, generation, result) };
  }

  async range(key: Key, blob: StoredBlob, range: ByteRange): Promise<BlobBody> {
    try {
      if (range.end >= blob.sizeBytes || range.start > range.end) {
        throw new CaskError("BAD_RANGE", `${key} has ${blob.sizeBytes} bytes`);
      }
      const known = (await this.fingerprintsOf(key, blob)) ?? (await this.verifyOnce(key, blob));
      if (!known) throw new CaskError("CORRUPT", `the replica of ${key} on node ${this.options.uuid} is corrupt`);
      return this.checkedBody(key, blob, range, known);
    } catch (error) {
      this.close(blob);
      throw error;
    }
  }

  /** The caller must hash the body. `blocks` receives the fingerprints, which are kept if the hash matches. */
  unverified(key: Key, blob: StoredBlob, blocks?: BlockFingerprints): BlobBody {
    const chunks = this.options.inTimeChunks(key, blob.chunks());
    return {
      sizeBytes: blob.sizeBytes,
      chunks: blocks?.readFrom(chunks) ?? chunks,
      close: () => this.close(blob),
      hashed: async (result) => {
        if (blocks && result === "verified") this.saveFingerprints(key, blob, Buffer.concat(blocks.done));
        await this.options.onHashed(key, blob.generation, result);
      },
    };
  }

  /** Whether a large replica can be verified without hashing it. */
  async hasFingerprints(key: Key, blob: StoredBlob): Promise<boolean> {
    return (await this.fingerprintsOf(key, blob)) !== null;
  }

  private saveFingerprints(key: Key, blob: StoredBlob, blocks: Buffer): void {
    this.options.fingerprints.set(key, blob.generation, blocks);
    void blob.fingerprints?.write(encodeFingerprints(key, blob.sizeBytes, blocks));
  }

  /** Returns the cached or stored fingerprints, or null if they are missing or damaged. Never rejects. */
  async fingerprintsOf(key: Key, blob: StoredBlob): Promise<Buffer | null> {
    const { fingerprints, readInTime, log } = this.options;
    const cached = fingerprints.get(key, blob.generation);
    if (cached || !blob.fingerprints) return cached;
    const reading = blob.fingerprints.read(storedLength(blob.sizeBytes));
    const stored = await readInTime(key, reading).catch(() => null);
    if (!stored?.length) return null; // a power cut may leave an empty file
    const blocks = decodeFingerprints(key, blob.sizeBytes, stored);
    if (blocks) fingerprints.set(key, blob.generation, blocks);
    else log.warn({ key }, `the fingerprints of ${key} are damaged or do not fit its replica; the node hashes it`);
    return blocks;
  }

  /** Returns a body that checks each block against the `known` fingerprints, and fails with CORRUPT on a mismatch. */
  private checkedBody(key: Key, blob: StoredBlob, range: ByteRange, known: Buffer): BlobBody {
    const { uuid, inTime, inTimeChunks, log } = this.options;
    const onCorrupt = async () => {
      const rehashing = this.rehash(key).catch((err: unknown) => log.warn({ key, err }, `could not hash ${key}`));
      await inTime(rehashing, REHASH_WAIT_MS).catch(() => undefined);
      throw new CaskError("CORRUPT", `the replica of ${key} on node ${uuid} has changed since it was verified`);
    };
    const read = (start: number, end: number) => inTimeChunks(key, blob.chunks(start, end));
    const { sizeBytes, borrow } = blob;
    const chunksIn = (part: ByteRange) =>
      matchingChunks({ sizeBytes, known, range: part, read, onCorrupt, budget: this.budget });
    return {
      sizeBytes,
      isVerified: true,
      chunks: chunksIn(range),
      file: borrow && { key, sizeBytes, fingerprints: known, borrow, read: chunksIn },
      close: () => this.close(blob),
      hashed: async () => undefined,
    };
  }

  /**
   * Hashes the replica after a fingerprint mismatch, because either the data or the fingerprints may be damaged. If the
   * hash is wrong, the replica is quarantined. If it is right, the replica stays and gets new fingerprints.
   */
  private async rehash(key: Key): Promise<void> {
    const blob = await this.options.open(key); // a separate handle, because the failed read closes its own
    if (blob) await this.verifyOnce(key, blob).finally(() => this.close(blob));
  }

  /** Hashes the replica and returns its fingerprints, or null if it is corrupt. Concurrent calls share one pass. */
  private verifyOnce(key: Key, blob: StoredBlob): Promise<Buffer | null> {
    const replica = `${key} ${blob.generation}`;
    const active = this.verifying.get(replica);
    if (active) return active;
    const blocks = new BlockFingerprints(blob.sizeBytes);
    const result = verify({ ...this.unverified(key, blob, blocks), close: () => undefined }, key)
      .then((matches) => (matches ? Buffer.concat(blocks.done) : null))
      .finally(() => this.verifying.delete(replica));
    this.verifying.set(replica, result);
    return result;
  }

  private close(blob: StoredBlob): void {
    blob.close().catch((error: unknown) => this.options.log.warn({ err: error }, "could not close a replica"));
  }
}
