import { CaskError } from "../../core/errors.ts";
import { FINGERPRINT_BYTES, fingerprintOfParts } from "../../core/hashing/fingerprinter.ts";
import type { Key } from "../../core/key.ts";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { ByteRange, Peer } from "../peer/peer.ts";
import { blockAt, blockBytesOf } from "./fingerprints.ts";

export type BlockSource = Pick<Peer, "get">;

export interface MendingOptions {
  readonly key: Key;
  readonly sizeBytes: number;
  /** The fingerprints of the blob. */
  readonly known: Buffer;
  /** Reads the corrupt replica from `start` to `end`, inclusive. */
  readonly read: (start: number, end: number) => AsyncIterable<Uint8Array>;
  readonly sources: readonly BlockSource[];
}

/**
 * Yields a blob from the good blocks of its corrupt replica, and fetches the other blocks. The other replicas may be
 * corrupt too, so each is asked for nothing but the block that is needed. Rejects with CORRUPT if none has it.
 */
export async function* mendedChunks(options: MendingOptions): AsyncGenerator<Uint8Array> {
  const { key, sizeBytes, known, read } = options;
  const blockBytes = blockBytesOf(sizeBytes, known);
  let { sources } = options;
  const fetchBlock = async (range: ByteRange, isRight: (bytes: Buffer) => boolean): Promise<Buffer> => {
    for (const source of sources) {
      const bytes = await tryFetch(source, key, range);
      if (!bytes || !isRight(bytes)) continue;
      // Otherwise a node that hangs would delay every block.
      sources = [source, ...sources.filter((other) => other !== source)];
      return bytes;
    }
    throw new CaskError("CORRUPT", `no node has sent the bytes ${range.start} to ${range.end} of ${key}`);
  };
  for (let position = 0; position < sizeBytes;) {
    const { index, start, end } = blockAt(position, sizeBytes, blockBytes);
    const expected = known.subarray(index * FINGERPRINT_BYTES, (index + 1) * FINGERPRINT_BYTES);
    const isRight = (bytes: Buffer) => fingerprintOfParts([bytes]).equals(expected);
    const own = await joined(read(start, end - 1));
    yield isRight(own) ? own : await fetchBlock({ start, end: end - 1 }, isRight);
    position = end;
  }
}

async function tryFetch(source: BlockSource, key: Key, range: ByteRange): Promise<Buffer | null> {
  try {
    const body = await source.get(key, range);
    return body && (await joined(body.chunks).finally(() => body.close()));
  } catch (_theNextNodeIsAsked) {
    return null;
  }
}

async function joined(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  try {
    for await (const chunk of chunks) parts.push(chunk);
    return Buffer.concat(parts);
  } finally {
    for (const part of parts) releaseBuffer(part);
  }
}
