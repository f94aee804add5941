import { type Clock, IdleTimeout } from "../../core/async/clock.ts";
import { abortable } from "../../core/async/deadlines.ts";
import { asCaskError, CaskError } from "../../core/errors.ts";
import { HASH_POOL } from "../../core/hashing/hash-pool.ts";
import type { RunningHash } from "../../core/hashing/running-hash.ts";
import { hexOf, type Key, keyOfBytes, keyOfHex } from "../../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../core/limits.ts";
import { assertNotReleased, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { BlobSource } from "../peer/peer.ts";
import type { Backend, FilledStage, Stage } from "../storage/backend.ts";
import { BlockFingerprints } from "./fingerprints.ts";
import { endsWithFooter, tailOf } from "./footer.ts";
import { encodeFingerprints } from "./stored-fingerprints.ts";
import { isSmall } from "./verify.ts";
import type { WriteState } from "./write-state.ts";

type StagingBackend = Pick<Backend, "stage" | "tryStageSmall">;

/** A complete, hashed upload, which is sent to all owners from the stage of the local backend. */
export interface StagedUpload {
  readonly key: Key;
  /** True if the blob belongs to an object. */
  readonly hasFooter: boolean;
  /** Must be aborted when nobody reads the bytes any more. */
  readonly stage: FilledStage;
  /** Set if replicas are still being read from the stage. The disposal of its body waits for this. */
  inUseUntil?: Promise<unknown>;
}

/**
 * A stream, which may contain pooled buffers that must be released, or the whole of a small body, which is not pooled.
 */
export type UploadBody = { readonly chunks: AsyncIterable<Uint8Array> } | { readonly whole: () => Promise<Uint8Array> };

export type ReceivedUpload = UploadBody & {
  readonly sizeBytes: number | undefined;
  /** Without a size, this may still say that the body has at most WHOLE_BLOB_MAX_BYTES, as in a form of that size. */
  readonly isSmall?: boolean;
  /** The key that the client expects, if it named one. */
  readonly expected: Key | undefined;
  /** Resolves when the rest of the request was found to be well-formed too. */
  readonly complete: () => Promise<BodyDigests | undefined>;
};

/** What an API has computed from a body, and keeps with the object. */
export interface BodyDigests {
  readonly etag?: string;
  readonly checksums?: Readonly<Record<string, string>>;
}

export type StageUploadOptions = ReceivedUpload & {
  readonly backend: StagingBackend;
  readonly maxBytes: number;
  readonly syncsEarly?: boolean;
  /** Ends the upload if the disk hangs. A node that sends the bytes itself notices that, but others would wait on. */
  readonly writes?: Pick<WriteState, "unlessHanging">;
};

/** A body that was read to its end. Its disposal removes the stage, but does not wait, because the disk may hang. */
export interface ReceivedBody extends Disposable {
  /** 40 hexadecimal digits. */
  readonly sha1: string;
  readonly sizeBytes: number;
  readonly digests: BodyDigests | undefined;
  /** Makes the blob, once. That of an object ends with a footer. If this fails, the stage is removed. */
  seal(footer?: Uint8Array): Promise<StagedUpload>;
}

/** Stages and hashes a blob. If anything fails, the stage is removed. */
export async function stageUpload(options: StageUploadOptions): Promise<StagedUpload> {
  return (await receiveUpload(options)).seal();
}

export async function receiveUpload(options: StageUploadOptions): Promise<ReceivedBody> {
  const { maxBytes, sizeBytes = 0 } = options;
  if (sizeBytes > maxBytes) throw tooLarge(maxBytes);
  return "whole" in options ? receiveWhole(await options.whole(), options) : receiveChunks(options.chunks, options);
}

type BesidesBody = Omit<StageUploadOptions, "chunks" | "whole">;

async function receiveWhole(
  bytes: Uint8Array,
  { backend, maxBytes, expected, complete }: BesidesBody,
): Promise<ReceivedBody> {
  if (bytes.length > maxBytes) throw tooLarge(maxBytes);
  const digests = await complete();
  const key = keyOfBytes(bytes);
  assertKey(expected, key);
  let staged: StagedUpload | undefined;
  return {
    sha1: hexOf(key),
    sizeBytes: bytes.length,
    digests,
    async seal(footer) {
      const blob = footer ? Buffer.concat([bytes, footer]) : bytes;
      staged = await stageBytes(footer ? keyOfBytes(blob) : key, blob, backend);
      return staged;
    },
    [Symbol.dispose]: () => afterUse(staged, () => staged?.stage.abort()),
  };
}

async function receiveChunks(chunks: AsyncIterable<Uint8Array>, options: BesidesBody): Promise<ReceivedBody> {
  const stage = await beginStage(options);
  if (options.syncsEarly) stage.syncEarly?.();
  const mayBeLarge = options.sizeBytes === undefined ? !options.isSmall : !isSmall(options.sizeBytes);
  // A node that only receives replicas has little else to do, and saves the memory of the threads.
  const hasher = HASH_POOL.open("sha1", mayBeLarge && !options.expected ? options.sizeBytes : 0);
  const release = () => {
    hasher.close();
    return stage.abort();
  };
  const fail = async (error: unknown): Promise<never> => {
    await unlessHanging(release(), options).catch(() => undefined); // it waits for the write that may hang
    throw error;
  };
  const blocks = mayBeLarge && stage.setFingerprints ? new BlockFingerprints(Number.POSITIVE_INFINITY) : null;
  const receive = async () => {
    const filled = await fill(stage, chunks, { hasher, blocks }, options);
    const sha1 = await hasher.digestSoFar();
    assertKey(options.expected, keyOfHex(sha1));
    return { ...filled, sha1 };
  };
  const { tail, ...body } = await receive().catch(fail);
  let staged: StagedUpload | undefined;
  const seal = async (footer?: Uint8Array) => {
    if (footer) {
      blocks?.add(footer);
      await Promise.all([hasher.update(footer), unlessHanging(stage.write(footer), options, stage)]);
    }
    const key = keyOfHex(await hasher.digest());
    if (blocks && !isSmall(stage.sizeBytes))
      stage.setFingerprints?.(encodeFingerprints(key, stage.sizeBytes, blocks.end()));
    staged = { key, hasFooter: footer !== undefined || endsWithFooter(tail), stage };
    return staged;
  };
  return { ...body, seal: (footer) => seal(footer).catch(fail), [Symbol.dispose]: () => afterUse(staged, release) };
}

function afterUse(staged: StagedUpload | undefined, release: () => unknown): void {
  if (staged?.inUseUntil) void staged.inUseUntil.then(release);
  else release();
}

async function stageBytes(key: Key, bytes: Uint8Array, backend: StagingBackend): Promise<StagedUpload> {
  const stage = backend.tryStageSmall?.(bytes) ?? (await stageCopy(bytes, backend));
  return { key, hasFooter: endsWithFooter(bytes), stage };
}

async function stageCopy(bytes: Uint8Array, backend: StagingBackend): Promise<Stage> {
  const stage = await backend.stage(bytes.length);
  try {
    await stage.write(bytes);
    return stage;
  } catch (error) {
    await stage.abort();
    throw error;
  }
}

function assertKey(expected: Key | undefined, key: Key): void {
  if (expected === undefined || key === expected) return;
  throw new CaskError("KEY_MISMATCH", `the hash of the body is ${key}, not ${expected}; nothing was stored`);
}

/** Hashes a chunk and receives the next one while it is written. No write is left at the end. */
async function fill(
  stage: Stage,
  chunks: AsyncIterable<Uint8Array>,
  { hasher, blocks }: { readonly hasher: RunningHash; readonly blocks: BlockFingerprints | null },
  options: BesidesBody,
) {
  const { maxBytes, complete } = options;
  let tail: Uint8Array = Buffer.alloc(0);
  let receivedBytes = 0;
  let writing: Promise<void> | undefined;
  let hashing: Promise<unknown> | undefined;
  try {
    for await (const chunk of chunks) {
      if (chunk.length === 0) continue;
      receivedBytes += chunk.length;
      if (receivedBytes > maxBytes) throw tooLarge(maxBytes);
      if (writing) await Promise.all([writing, hashing]);
      tail = tailOf(tail, chunk); // before the chunk is released
      writing = unlessHanging(writeAndRecycle(stage, chunk), options, stage);
      writing.catch(() => undefined); // the next await of it rejects
      hashing = hasher.update(chunk);
      hashing?.catch(() => undefined);
      blocks?.add(chunk);
    }
    const digests = await complete();
    await Promise.all([writing, hashing]);
    return { tail, sizeBytes: receivedBytes, digests };
  } catch (error) {
    await writing?.catch(() => undefined);
    throw error;
  }
}

function unlessHanging<T>(step: Promise<T>, { writes }: BesidesBody, stage?: Stage): Promise<T> {
  return writes ? writes.unlessHanging(step, stage?.sizeBytes) : step;
}

/** A stage that comes only after the upload has failed is removed. */
function beginStage(options: BesidesBody): Promise<Stage> {
  const beginning = options.backend.stage(options.sizeBytes);
  return unlessHanging(beginning, options).catch((error: unknown) => {
    beginning.then((late) => late.abort()).catch(() => undefined);
    throw error;
  });
}

async function writeAndRecycle(stage: Stage, chunk: Uint8Array): Promise<void> {
  try {
    await stage.write(chunk);
    assertNotReleased(chunk); // after the write, to catch a release during it too
  } finally {
    releaseBuffer(chunk);
  }
}

export class UploadTooLarge extends CaskError {
  readonly maxBytes: number;
  readonly sizeBytes: number | undefined;

  constructor(maxBytes: number, sizeBytes?: number) {
    super("TOO_LARGE", `the object is larger than ${maxBytes} bytes (CASK_MAX_UPLOAD_SIZE)`);
    this.maxBytes = maxBytes;
    this.sizeBytes = sizeBytes;
  }
}

export function tooLarge(maxBytes: number, sizeBytes?: number): CaskError {
  return new UploadTooLarge(maxBytes, sizeBytes);
}

export interface StageInTimeOptions {
  readonly backend: StagingBackend;
  readonly clock: Clock;
  readonly late: () => CaskError;
  readonly whose: string;
}

/** Limits the time that the disk may take for each chunk. The source must limit its own. */
export async function stageInTime(key: Key, source: BlobSource, options: StageInTimeOptions): Promise<StagedUpload> {
  const { backend, clock, late, whose } = options;
  const bytes = source.inMemory?.();
  if (bytes) assertKey(key, keyOfBytes(bytes));
  const small = bytes && backend.tryStageSmall?.(bytes);
  if (small) return { key, hasFooter: endsWithFooter(bytes), stage: small };

  using stall = new IdleTimeout(clock, LOCAL_READ_TIMEOUT_MS, late);
  const staging = bytes ? stageBytes(key, bytes, backend) : stageSource(key, source, { backend, stall });
  try {
    return await abortable(staging, stall.signal);
  } catch (error) {
    // the caller gave up, so only release its resources
    staging.then(({ stage }) => stage.abort()).catch(() => undefined);
    throw asCaskError(error, "STORAGE_FAILED", whose);
  }
}

async function stageSource(
  key: Key,
  source: BlobSource,
  { backend, stall }: { readonly backend: StagingBackend; readonly stall: IdleTimeout },
): Promise<StagedUpload> {
  async function* timed(): AsyncGenerator<Uint8Array> {
    stall.pause();
    for await (const chunk of source.read()) {
      stall.progress();
      yield chunk;
      stall.pause();
    }
    stall.progress();
  }
  return stageUpload({
    chunks: timed(),
    backend,
    maxBytes: source.sizeBytes,
    sizeBytes: source.sizeBytes,
    expected: key,
    complete: async () => undefined,
  });
}

/** True for an upload that this node has received and hashed. */
export function isStage(source: BlobSource): source is FilledStage {
  return "commit" in source;
}
