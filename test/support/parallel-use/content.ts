import { createCipheriv, createHash } from "node:crypto";
import { MIB } from "../../../src/core/limits.ts";
import type { Choices } from "./choices.ts";

const POOL_BYTES = 32 * MIB;

/** Bytes as a list of views, so that remembering every upload takes almost no memory. */
export type Content = readonly Buffer[];

/** `end` is exclusive. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Makes contents from a unique stamp and slices of one seeded pool, which leaves the CPU to the servers. */
export class ContentPool {
  private readonly pool: Buffer;
  private count = 0;

  constructor(seed: number) {
    const key = createHash("sha256").update(String(seed)).digest();
    this.pool = createCipheriv("aes-256-ctr", key, Buffer.alloc(16)).update(Buffer.alloc(POOL_BYTES));
  }

  make(sizeBytes: number, choices: Choices): Content {
    const pieces: Buffer[] = [Buffer.from(`${++this.count}:`)];
    while (sizeOf(pieces) < sizeBytes) pieces.push(this.pool.subarray(choices.below(POOL_BYTES)));
    return slice(pieces, { start: 0, end: sizeBytes });
  }
}

export function sizeOf(content: Content): number {
  return content.reduce((sum, piece) => sum + piece.length, 0);
}

export function slice(content: Content, { start, end }: Span): Content {
  const pieces: Buffer[] = [];
  let offset = 0;
  for (const piece of content) {
    const overlap = piece.subarray(Math.max(0, start - offset), Math.max(0, end - offset));
    if (overlap.length > 0) pieces.push(overlap);
    offset += piece.length;
  }
  return pieces;
}

/** Returns null if `chunk` is what the content has at `start`. */
export function differenceAt(content: Content, start: number, chunk: Uint8Array): string | null {
  let offset = 0;
  for (const expected of slice(content, { start, end: start + chunk.length })) {
    const actual = chunk.subarray(offset, offset + expected.length);
    if (!expected.equals(actual)) {
      const index = expected.findIndex((byte, i) => byte !== actual[i]);
      const sample = JSON.stringify(Buffer.from(actual.subarray(index, index + 24)).toString("latin1"));
      return `wrong bytes at offset ${start + offset + index} of ${sizeOf(content)}: ${sample}`;
    }
    offset += expected.length;
  }
  return offset < chunk.length ? `the body has more than ${sizeOf(content)} bytes` : null;
}

/** Rejects unless the body equals the content. With `stopAfterBytes`, it destroys the body once it has read so many. */
export async function expectBody(
  body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  content: Content,
  stopAfterBytes = Number.POSITIVE_INFINITY,
): Promise<void> {
  let offset = 0;
  for await (const chunk of body) {
    const difference = differenceAt(content, offset, chunk);
    if (difference) throw new Error(difference);
    offset += chunk.length;
    if (offset >= stopAfterBytes) return;
  }
  if (offset < sizeOf(content)) throw new Error(`the body ends after ${offset} of ${sizeOf(content)} bytes`);
}
