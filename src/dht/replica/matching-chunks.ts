import { FINGERPRINT_BYTES, Fingerprinter } from "../../core/hashing/fingerprinter.ts";
import { READ_CHUNK_BYTES } from "../../core/limits.ts";
import { inOwnMemory, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { ByteBudget } from "../../core/memory/byte-budget.ts";
import type { ByteRange } from "../peer/peer.ts";
import { type Block, BlockFingerprints, blockAt, blockBytesOf } from "./fingerprints.ts";

interface Held {
  readonly part: Uint8Array;
  /** The position of the part. */
  readonly start: number;
  /** The position after the chunk that contains the part. */
  readonly end: number;
}

export interface MatchingOptions {
  readonly sizeBytes: number;
  readonly known: Buffer;
  readonly range: ByteRange;
  /** Reads the bytes from `start` to `end`, inclusive. */
  readonly read: (start: number, end: number) => AsyncIterable<Uint8Array>;
  readonly onCorrupt: () => Promise<never>;
  /** Memory for readers that collect a block from small chunks. */
  readonly budget: ByteBudget;
}

/**
 * Yields no byte before it has matched a fingerprint, because another node may send the rest. If chunks are small, a
 * reader collects each block. When the budget is used up, it reads each block twice instead, and holds about one chunk.
 */
export async function* matchingChunks(options: MatchingOptions): AsyncGenerator<Uint8Array> {
  const { sizeBytes, known, range, read, onCorrupt, budget } = options;
  const blockBytes = blockBytesOf(sizeBytes, known);
  const first = blockAt(range.start, sizeBytes, blockBytes);
  let at = first.start;
  let isCollecting = false;
  const blocks = new Comparison(
    new BlockFingerprints(sizeBytes, at, blockBytes),
    known.subarray(first.index * FINGERPRINT_BYTES),
  );
  /** For the current block, if it was read ahead. */
  let pieces: Comparison | undefined;
  const held: Held[] = [];
  try {
    for await (const chunk of read(at, blockAt(range.end, sizeBytes, blockBytes).end - 1)) {
      const blockStart = blocks.matchedBytes;
      const isMatch = blocks.add(chunk);
      if (blocks.matchedBytes > blockStart) pieces = undefined;
      const start = Math.max(range.start, at);
      const part = chunk.subarray(start - at, Math.max(range.end + 1 - at, 0));
      at += chunk.length;
      if (part.length > 0) held.push({ part, start, end: at });
      else releaseBuffer(chunk);
      if (!isMatch || pieces?.add(part) === false) await onCorrupt();
      if (!pieces && held.filter(({ end }) => end > blocks.matchedBytes).length > 1) {
        isCollecting ||= budget.tryTake(blockBytes);
        if (!isCollecting) pieces = await readAhead(blockAt(blocks.matchedBytes, sizeBytes, blockBytes), held, options);
      }
      while (held[0] && held[0].end <= (pieces ?? blocks).matchedBytes) yield (held.shift() as Held).part;
    }
    if (blocks.matchedBytes <= range.end) await onCorrupt(); // the replica became shorter
  } finally {
    if (isCollecting) budget.give(blockBytes);
    for (const { part } of held) releaseBuffer(part);
  }
}

/**
 * Verifies a block in a read of its own, and fingerprints it in smaller pieces. A faulty disk may return other bytes to
 * each read, so those that are sent must match these pieces. Returns that comparison, with the held parts already
 * added.
 */
async function readAhead(block: Block, held: readonly Held[], options: MatchingOptions): Promise<Comparison> {
  const { known, range, read, onCorrupt } = options;
  const from = Math.max(block.start, range.start);
  const newPieces = () => new BlockFingerprints(Number.POSITIVE_INFINITY, from, READ_CHUNK_BYTES);
  const whole = new Fingerprinter();
  const pieces = newPieces();
  let at = block.start;
  for await (const chunk of read(at, block.end - 1)) {
    whole.update(chunk);
    pieces.add(chunk.subarray(Math.max(from - at, 0)));
    at += chunk.length;
    releaseBuffer(chunk);
  }
  const expected = known.subarray(block.index * FINGERPRINT_BYTES, (block.index + 1) * FINGERPRINT_BYTES);
  const comparison = new Comparison(newPieces(), inOwnMemory(pieces.end()));
  const areHeldRight = held.every(({ part, start }) => comparison.add(part.subarray(Math.max(from - start, 0))));
  return areHeldRight && whole.digest().equals(expected) ? comparison : onCorrupt();
}

/** Compares a stream with its expected fingerprints, block by block. */
class Comparison {
  private readonly blocks: BlockFingerprints;
  private expected: Buffer;

  constructor(blocks: BlockFingerprints, expected: Buffer) {
    this.blocks = blocks;
    this.expected = expected;
  }

  /** The end of the last complete block. Only valid while `add` returns true. */
  get matchedBytes(): number {
    return this.blocks.completeBytes;
  }

  /** Returns false if the bytes complete a block that differs. */
  add(bytes: Uint8Array): boolean {
    this.blocks.add(bytes);
    return this.blocks.done.splice(0).every((found) => {
      const expected = this.expected.subarray(0, found.length);
      this.expected = this.expected.subarray(found.length);
      return found.equals(expected);
    });
  }
}
