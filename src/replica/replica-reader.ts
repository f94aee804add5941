import { CaskError } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../core/limits.ts";
import type { Logger } from "../core/log.ts";
import { memorySizes } from "../core/memory/budget.ts";
import { ByteBudget } from "../core/memory/byte-budget.ts";
import type { BlobBody, ByteRange } from "../peer/peer.ts";
import type { Generation, StoredBlob } from "../storage/backend.ts";
import { BlockFingerprints, FINGERPRINTED_BLOB_MIN_BYTES, type Fingerprints } from "./fingerprints.ts";
import { matchingChunks } from "./matching-chunks.ts";
import { decodeFingerprints, encodeFingerprints, storedLength } from "./stored-fingerprints.ts";
import { isSmall, verify } from "./verify.ts";

/** A reader that has found a wrong block waits this long for the hash of the replica. The hashing continues. */
const JUDGEMENT_WAIT_MS = 1_000;

export interface ReplicaReaderOptions {
  readonly uuid: string;
  readonly fingerprints: Fingerprints;
  readonly open: (key: Key) => Promise<StoredBlob | null>;
  readonly inTime: <T>(work: Promise<T>, ms: number) => Promise<T>;
  readonly inTimeChunks: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
  /** Called after a whole replica was compared with its key. */
  readonly onHashed: (key: Key, generation: Generation, result: "verified" | "corrupt") => Promise<void>;
  readonly log: Logger;
}

/** Decides how an open replica is verified: by its fingerprints if it has some, else by its hash. Bodies close it. */
export class ReplicaReader {
  private readonly options: ReplicaReaderOptions;
  private readonly verifying = new Map<string, Promise<Buffer | null>>();
  private readonly budget = new ByteBudget(memorySizes().collectedBlockBytes);

  constructor(options: ReplicaReaderOptions) {
    this.options = options;
  }

  /** Hashes a streamed replica first if it has no fingerprints: clients that resume a failed download keep what they got. */
  async whole(key: Key, blob: StoredBlob): Promise<BlobBody> {
    const { sizeBytes } = blob;
    if (isSmall(sizeBytes)) return this.inOnePass(key, blob);
    return this.range(key, blob, { start: 0, end: sizeBytes - 1 });
  }

  /** Without fingerprints, the caller must hash the body, and learns of corruption only at its end. */
  async inOnePass(key: Key, blob: StoredBlob): Promise<BlobBody> {
    const { sizeBytes, generation } = blob;
    const known = await this.fingerprintsOf(key, blob);
    if (!known) {
      const isLarge = sizeBytes >= FINGERPRINTED_BLOB_MIN_BYTES;
      return this.unverified(key, blob, isLarge ? new BlockFingerprints(sizeBytes) : undefined);
    }
    const body = this.matching(key, blob, { start: 0, end: sizeBytes - 1 }, known);
    return { ...body, hashed: (result) => this.options.onHashed(key, generation, result) }; // the scrub hashes it, too
  }

  async range(key: Key, blob: StoredBlob, range: ByteRange): Promise<BlobBody> {
    try {
      if (range.end >= blob.sizeBytes || range.start > range.end) {
        throw new CaskError("BAD_RANGE", `${key} has ${blob.sizeBytes} bytes`);
      }
      const known = (await this.fingerprintsOf(key, blob)) ?? (await this.verifyOnce(key, blob));
      if (!known) throw new CaskError("CORRUPT", `the replica of ${key} on node ${this.options.uuid} is corrupt`);
      return this.matching(key, blob, range, known);
    } catch (error) {
      this.close(blob);
      throw error;
    }
  }

  /** The caller must hash the body. `blocks` receives the fingerprints, which are kept if the hash matches. */
  unverified(key: Key, blob: StoredBlob, blocks?: BlockFingerprints): BlobBody {
    const chunks = this.options.inTimeChunks(blob.chunks());
    return {
      sizeBytes: blob.sizeBytes,
      chunks: blocks?.readFrom(chunks) ?? chunks,
      close: () => this.close(blob),
      hashed: async (result) => {
        if (blocks && result === "verified") this.keep(key, blob, Buffer.concat(blocks.done));
        await this.options.onHashed(key, blob.generation, result);
      },
    };
  }

  private keep(key: Key, blob: StoredBlob, blocks: Buffer): void {
    this.options.fingerprints.set(key, blob.generation, blocks);
    void blob.fingerprints?.write(encodeFingerprints(key, blob.sizeBytes, blocks));
  }

  /** Returns null if the replica has no usable ones. Never rejects. */
  private async fingerprintsOf(key: Key, blob: StoredBlob): Promise<Buffer | null> {
    const { fingerprints, inTime, log } = this.options;
    const cached = fingerprints.get(key, blob.generation);
    if (cached || !blob.fingerprints) return cached;
    const reading = blob.fingerprints.read(storedLength(blob.sizeBytes));
    const stored = await inTime(reading, LOCAL_READ_TIMEOUT_MS).catch(() => null);
    if (!stored?.length) return null; // a power cut may leave an empty file
    const blocks = decodeFingerprints(key, blob.sizeBytes, stored);
    if (blocks) fingerprints.set(key, blob.generation, blocks);
    else log.warn({ key }, `the fingerprints of ${key} are damaged or do not fit its replica; the node hashes it`);
    return blocks;
  }

  private matching(key: Key, blob: StoredBlob, range: ByteRange, known: Buffer): BlobBody {
    const { uuid, inTime, inTimeChunks, log } = this.options;
    const onCorrupt = async () => {
      const judging = this.judge(key).catch((err: unknown) => log.warn({ key, err }, `could not hash ${key}`));
      await inTime(judging, JUDGEMENT_WAIT_MS).catch(() => undefined);
      throw new CaskError("CORRUPT", `the replica of ${key} on node ${uuid} has changed since it was verified`);
    };
    const read = (start: number, end: number) => inTimeChunks(blob.chunks(start, end));
    const { sizeBytes, borrow } = blob;
    const chunksIn = (part: ByteRange) =>
      matchingChunks({ sizeBytes, known, range: part, read, onCorrupt, budget: this.budget });
    return {
      sizeBytes,
      isVerified: true,
      chunks: chunksIn(range),
      file: borrow && { sizeBytes, fingerprints: known, borrow, read: chunksIn },
      close: () => this.close(blob),
      hashed: async () => undefined,
    };
  }

  /** Only the hash moves a replica to quarantine: wrong fingerprints must not cost a good one, and are replaced. */
  private async judge(key: Key): Promise<void> {
    const blob = await this.options.open(key); // the reader closes its own
    if (blob) await this.verifyOnce(key, blob).finally(() => this.close(blob));
  }

  /** Returns the fingerprints, or null if the replica is corrupt. Concurrent calls share this. */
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
