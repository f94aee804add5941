import type { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../../src/core/memory/buffer-writer.ts";

/** Returns a copy of the content in a buffer of the pool. */
export function pooledBytes(pool: BufferPool, content: Uint8Array | string): Buffer {
  const writer = pool.take();
  if (!writer) throw new Error("no pooled buffer is free: one was not released");
  writer.append(typeof content === "string" ? Buffer.from(content) : content);
  return writer.seal();
}

/** Exhausts the pool. */
export function takeAll(pool: BufferPool): BufferWriter[] {
  const writers: BufferWriter[] = [];
  for (let writer = pool.take(); writer; writer = pool.take()) writers.push(writer);
  return writers;
}

export function freeCount(pool: BufferPool): number {
  const writers = takeAll(pool);
  for (const writer of writers) writer.discard();
  return writers.length;
}
