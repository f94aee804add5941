import type { IncomingMessage } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { KIB } from "../../../core/limits.ts";
import type { Release } from "../../../core/memory/allowance.ts";
import { inBuffers, poolFor } from "../../../dht/replica/upload-buffers.ts";
import { isSmall } from "../../../dht/replica/verify.ts";
import { type ReadOptions, receivedChunks } from "./read-body.ts";
import { holdMemory } from "./request-memory.ts";

/** The first line has room for the key, headers and part list of any object. */
const LINE_MAX_BYTES = 2 ** 20;

/** A longer line waits for the memory of its chunks, their copy, and its text. */
const USUAL_LINE_BYTES = 16 * KIB;
const LONG_LINE_BYTES = 4 * LINE_MAX_BYTES;

const LINE_END = 10;

type Hold = () => Promise<Release> | undefined;

export function lineAndBytesOf(req: IncomingMessage, options: ReadOptions): LineAndBytes {
  const reading = new AbortController();
  const hold = () => holdMemory(req, "body", LONG_LINE_BYTES, { cancel: (error) => reading.abort(error) });
  return new LineAndBytes(receivedChunks(req, options, { signal: reading.signal }), hold);
}

/** A body that begins with a line of text. Bytes follow. */
export class LineAndBytes {
  private readonly chunks: AsyncIterator<Uint8Array>;
  private readonly holdLongLine: Hold | undefined;
  private rest: Uint8Array = new Uint8Array();

  /** Nobody else may use the chunks, because they are freed once they are copied. */
  constructor(chunks: AsyncIterable<Uint8Array>, holdLongLine?: Hold) {
    this.holdLongLine = holdLongLine;
    this.chunks = chunks[Symbol.asyncIterator]();
  }

  /** Returns the first line. Rejects with TOO_LARGE or OVERLOADED. */
  async line(): Promise<string> {
    const read: Uint8Array[] = [];
    let size = 0;
    let release: Release | undefined;
    while (await this.fill()) {
      const at = this.rest.indexOf(LINE_END);
      const part = at < 0 ? this.rest : this.rest.subarray(0, at);
      read.push(part);
      size += part.length;
      if (size > LINE_MAX_BYTES)
        throw new CaskError("TOO_LARGE", `the first line has more than ${LINE_MAX_BYTES} bytes`);
      this.rest = this.rest.subarray(at < 0 ? this.rest.length : at + 1);
      if (at >= 0) break;
      if (size > USUAL_LINE_BYTES) release ??= await this.holdLongLine?.();
    }
    release?.(); // the bytes may take hours
    return Buffer.concat(read).toString("utf8");
  }

  /** Returns the next bytes, which may be in pooled buffers. Throws BAD_REQUEST if there are fewer. */
  take(bytes: number): AsyncGenerator<Uint8Array> {
    const pieces = this.pieces(bytes);
    return isSmall(bytes) ? pieces : inBuffers(pieces, { chunksAreOwn: true, pool: poolFor(bytes) });
  }

  private async *pieces(bytes: number): AsyncGenerator<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (!(await this.fill())) throw new CaskError("BAD_REQUEST", `the body ended ${left} bytes early`);
      const chunk = this.rest.subarray(0, left);
      this.rest = this.rest.subarray(chunk.length);
      left -= chunk.length;
      yield chunk;
    }
  }

  /** Rejects with BAD_REQUEST if there are more bytes. */
  async end(): Promise<void> {
    if (await this.fill()) throw new CaskError("BAD_REQUEST", "the body has more bytes than its first line says");
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }

  /** Returns false at the end of the body. */
  private async fill(): Promise<boolean> {
    while (this.rest.length === 0) {
      const { done, value } = await this.chunks.next();
      if (done) return false;
      this.rest = value;
    }
    return true;
  }
}
