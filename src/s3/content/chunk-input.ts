import { S3Error } from "../errors.ts";

const LINE_MAX_BYTES = 16_384;
const LF = 0x0a;

/** Reads lines and bytes from a stream of chunks. */
export class ChunkInput {
  private readonly chunks: AsyncIterator<Uint8Array>;
  private rest: Uint8Array = Buffer.alloc(0);

  constructor(received: AsyncIterable<Uint8Array>) {
    this.chunks = received[Symbol.asyncIterator]();
  }

  /** Returns a line without its end, which must be CR and LF unless `isLenient`. */
  async line(isLenient = false): Promise<string> {
    let text = "";
    while (true) {
      const end = this.rest.indexOf(LF);
      text += Buffer.from(this.take(end < 0 ? this.rest.length : end + 1)).toString("latin1");
      if (end >= 0 && (isLenient || text.endsWith("\r\n"))) return text.replace(/\r?\n$/, "");
      if (end >= 0) throw incomplete("a line ends without CR");
      if (text.length > LINE_MAX_BYTES) throw incomplete("a line is too long");
      if (!(await this.more())) throw incomplete("the body ended within a line");
    }
  }

  async emptyLine(): Promise<void> {
    if ((await this.line()) !== "") throw incomplete("a chunk is longer than announced");
  }

  /** Returns some bytes, at most `maxBytes`. */
  async bytes(maxBytes: number): Promise<Uint8Array> {
    if (this.rest.length === 0 && !(await this.more())) throw incomplete("the body ended within a chunk");
    return this.take(Math.min(maxBytes, this.rest.length));
  }

  /** Reads the rest, so that the connection can be used again. */
  async end(): Promise<void> {
    while (await this.more());
  }

  /** Lets go of the source, so that the rest of a refused body can be discarded. */
  async close(): Promise<void> {
    await this.chunks.return?.();
  }

  private take(length: number): Uint8Array {
    const taken = this.rest.subarray(0, length);
    this.rest = this.rest.subarray(length);
    return taken;
  }

  private async more(): Promise<boolean> {
    const { done, value } = await this.chunks.next();
    this.rest = done ? Buffer.alloc(0) : value; // the former chunk may have been freed
    return !done;
  }
}

export function incomplete(what: string): S3Error {
  return new S3Error(400, "IncompleteBody", `the body is not valid aws-chunked data: ${what}`);
}
