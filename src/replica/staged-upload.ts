import { type Clock, IdleTimeout } from "../core/async/clock.ts";
import { abortable } from "../core/async/deadlines.ts";
import { asCaskError, CaskError } from "../core/errors.ts";
import { hexOf, type Key, KeyHasher, keyOfBytes } from "../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../core/limits.ts";
import { releaseBuffer } from "../core/memory/buffer-pool.ts";
import type { BlobSource } from "../peer/peer.ts";
import type { Backend, Stage } from "../storage/backend.ts";
import { BlockFingerprints } from "./fingerprints.ts";
import { endsWithFooter, tailOf } from "./footer.ts";
import { encodeFingerprints } from "./stored-fingerprints.ts";
import { isSmall } from "./verify.ts";

/** A complete, hashed upload, which is sent to all owners from the stage of the local backend. */
export interface StagedUpload {
  readonly key: Key;
  /** True if the blob belongs to a named file. */
  readonly hasFooter: boolean;
  /** Must be aborted when nobody reads the bytes any more. */
  readonly stage: Stage;
}

/**
 * A stream, which may contain pooled buffers that must be released, or the whole of a small file,
 * which never changes and need not be copied.
 */
export type UploadBody = { readonly chunks: AsyncIterable<Uint8Array> } | { readonly whole: () => Promise<Uint8Array> };

export type ReceivedUpload = UploadBody & {
  readonly sizeBytes: number | undefined;
  /** The key that the client expects, if it named one. */
  readonly expected: Key | undefined;
  /** Resolves when the rest of the request was found to be well-formed too. */
  readonly complete: () => Promise<void>;
  /** Only for named files. Returns what is stored after the body, as part of the blob. */
  readonly footer?: MakeFooter;
};

export type StageUploadOptions = ReceivedUpload & {
  readonly backend: Pick<Backend, "stage">;
  readonly maxBytes: number;
};

/** `sha1`: 40 hexadecimal digits. */
export type MakeFooter = (body: { readonly sha1: string; readonly sizeBytes: number }) => Uint8Array;

/** Stages and hashes a body. If anything fails, the stage is removed. */
export async function stageUpload(options: StageUploadOptions): Promise<StagedUpload> {
  const { maxBytes, sizeBytes = 0 } = options;
  if (sizeBytes > maxBytes) throw tooLarge(maxBytes);
  return "whole" in options ? stageWhole(options.whole, options) : stageChunks(options.chunks, options);
}

type BesidesBody = Omit<StageUploadOptions, "chunks" | "whole">;

async function stageWhole(
  whole: () => Promise<Uint8Array>,
  { backend, maxBytes, expected, complete, footer }: BesidesBody,
): Promise<StagedUpload> {
  let bytes = await whole();
  if (bytes.length > maxBytes) throw tooLarge(maxBytes);
  await complete();
  if (footer) {
    const sha1 = hexOf(keyOfBytes(bytes));
    bytes = Buffer.concat([bytes, footer({ sha1, sizeBytes: bytes.length })]);
  }
  const key = keyOfBytes(bytes);
  assertKey(expected, key);
  return stageBytes(key, bytes, { backend, areGiven: true });
}

async function stageChunks(chunks: AsyncIterable<Uint8Array>, options: BesidesBody): Promise<StagedUpload> {
  const { backend, sizeBytes, expected } = options;
  const stage = await backend.stage(sizeBytes);
  try {
    const mayBeLarge = sizeBytes === undefined || !isSmall(sizeBytes);
    const blocks = mayBeLarge && stage.setFingerprints ? new BlockFingerprints(Number.POSITIVE_INFINITY) : null;
    const staged = await fill(stage, chunks, blocks, options);
    assertKey(expected, staged.key);
    if (blocks && !isSmall(stage.sizeBytes)) {
      stage.setFingerprints?.(encodeFingerprints(staged.key, stage.sizeBytes, blocks.end()));
    }
    return { ...staged, stage };
  } catch (error) {
    await stage.abort();
    throw error;
  }
}

async function stageBytes(
  key: Key,
  bytes: Uint8Array,
  { backend, areGiven }: { readonly backend: BesidesBody["backend"]; readonly areGiven: boolean },
): Promise<StagedUpload> {
  const stage = await backend.stage(bytes.length);
  try {
    await stage.write(bytes, areGiven);
    return { key, hasFooter: endsWithFooter(bytes), stage };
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
  blocks: BlockFingerprints | null,
  { maxBytes, complete, footer }: BesidesBody,
): Promise<Omit<StagedUpload, "stage">> {
  const hasher = new KeyHasher();
  let tail: Uint8Array = Buffer.alloc(0);
  let receivedBytes = 0;
  let writing: Promise<void> | undefined;
  try {
    for await (const chunk of chunks) {
      if (chunk.length === 0) continue;
      receivedBytes += chunk.length;
      if (receivedBytes > maxBytes) throw tooLarge(maxBytes);
      if (writing) await writing;
      tail = tailOf(tail, chunk); // before the chunk is released
      writing = writeAndRecycle(stage, chunk);
      writing.catch(() => undefined); // the next await of it rejects
      hasher.update(chunk);
      blocks?.add(chunk);
    }
    await complete();
    await writing;
    if (!footer) return { key: hasher.digest(), hasFooter: endsWithFooter(tail) };
    const bytes = footer({ sha1: hexOf(hasher.digestSoFar()), sizeBytes: receivedBytes });
    hasher.update(bytes);
    blocks?.add(bytes);
    await stage.write(bytes);
    return { key: hasher.digest(), hasFooter: true };
  } catch (error) {
    await writing?.catch(() => undefined);
    throw error;
  }
}

async function writeAndRecycle(stage: Stage, chunk: Uint8Array): Promise<void> {
  try {
    await stage.write(chunk);
  } finally {
    releaseBuffer(chunk);
  }
}

export function tooLarge(maxBytes: number): CaskError {
  return new CaskError("TOO_LARGE", `the file is larger than ${maxBytes} bytes (CASK_MAX_UPLOAD_SIZE)`);
}

export interface StageInTimeOptions {
  readonly backend: Pick<Backend, "stage">;
  readonly clock: Clock;
  readonly late: () => CaskError;
  readonly whose: string;
}

/** Limits the time that the disk may take for each chunk. The source must limit its own. */
export async function stageInTime(key: Key, source: BlobSource, options: StageInTimeOptions): Promise<StagedUpload> {
  const { backend, clock, late, whose } = options;
  const stall = new IdleTimeout(clock, LOCAL_READ_TIMEOUT_MS, late);
  const staging = stageSource(key, source, { backend, stall });
  try {
    return await abortable(staging, stall.signal);
  } catch (error) {
    // the caller gave up, so only release its resources
    staging.then(({ stage }) => stage.abort()).catch(() => undefined);
    throw asCaskError(error, "STORAGE_FAILED", whose);
  } finally {
    stall.stop();
  }
}

async function stageSource(
  key: Key,
  source: BlobSource,
  { backend, stall }: { readonly backend: StageInTimeOptions["backend"]; readonly stall: IdleTimeout },
): Promise<StagedUpload> {
  const bytes = source.inMemory?.();
  if (bytes) {
    assertKey(key, keyOfBytes(bytes));
    return stageBytes(key, bytes, { backend, areGiven: false }); // the caller may reuse the memory
  }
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

/** True for an upload that this node has received, and staged in its backend. */
export function isStage(source: BlobSource): source is Stage {
  return "commit" in source;
}
