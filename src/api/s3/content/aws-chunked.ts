import { hash } from "node:crypto";
import { CACHED_UPLOAD_MAX_BYTES } from "../../../core/limits.ts";
import { inBuffers, poolFor } from "../../../dht/replica/upload-buffers.ts";
import { S3Error } from "../errors.ts";
import { ChunkSignatures, type ChunkSigner } from "./chunk-signatures.ts";

/** As in S3, only the last chunk may be smaller. */
const CHUNK_MIN_BYTES = 8_192;
const LINE_MAX_BYTES = 16_384;
const TRAILER_LINES_MAX_COUNT = 16;
const TRAILER_SIGNATURE = "x-amz-trailer-signature";
const LF = 0x0a;

export interface ChunkedOptions {
  /** Verifies the chunk signatures. It is null if there are none, or if they are not checked. */
  readonly signer: ChunkSigner | null;
  readonly isSigned: boolean;
  /** The decoded content length that the client declared. */
  readonly sizeBytes: number;
  /** The declared trailer names, in lower case. */
  readonly announced: readonly string[];
  /** The decoder adds the trailers to this map as it reads them. */
  readonly trailers: Map<string, string>;
}

/**
 * Decodes the encoding `aws-chunked`: a line with the size in hexadecimal and perhaps a signature,
 * the bytes, and an empty line. The last chunk has no bytes and is followed by headers.
 */
export function decodeChunked(
  received: AsyncIterable<Uint8Array>,
  options: ChunkedOptions,
): AsyncGenerator<Uint8Array> {
  const { signer, isSigned, sizeBytes } = options;
  const chain = signer && isSigned ? new ChunkSignatures(signer) : null;
  const decoder = new Decoder(chain, options);
  const decode = (bytes: Uint8Array) => decoder.decode(bytes);
  async function* decoded() {
    if (sizeBytes <= CACHED_UPLOAD_MAX_BYTES) for await (const bytes of received) yield* decode(bytes);
    else yield* inBuffers(received, { decode, chunksAreOwn: true, pool: poolFor(sizeBytes) });
    decoder.end();
  }
  return chain ? chain.verified(decoded(), sizeBytes) : decoded();
}

/** Like `decodeChunked`, for a small body that has arrived. A chain of streams would take longer than its hashes. */
export function decodeWhole(received: Uint8Array, options: ChunkedOptions): Buffer {
  const chain = options.signer && options.isSigned ? new ChunkSignatures(options.signer) : null;
  const decoder = new Decoder(chain, options);
  const chunks: Uint8Array[] = [];
  for (const chunk of decoder.decode(received)) {
    if (!decoder.isWithinChunk) chain?.checkChunk(hash("sha256", chunk));
    chunks.push(chunk);
  }
  decoder.end();
  chain?.checkEnd();
  return Buffer.concat(chunks);
}

/** The decoder is synchronous, because promises for each line would cost more than copying the bytes. */
class Decoder {
  private readonly chain: ChunkSignatures | null;
  private readonly options: ChunkedOptions;
  private nextLine: "head" | "empty" | "trailer" | "none" = "head";
  private partialLine = "";
  /** The number of data bytes that come before the next line. */
  private remainingBytes = 0;
  private decodedBytes = 0;
  private previousChunkBytes = CHUNK_MIN_BYTES;
  private trailerLineCount = 0;

  constructor(chain: ChunkSignatures | null, options: ChunkedOptions) {
    this.chain = chain;
    this.options = options;
  }

  get isWithinChunk(): boolean {
    return this.remainingBytes > 0;
  }

  /** Yields the parts of `bytes` that are data. Ignores whatever follows the trailers. */
  *decode(bytes: Uint8Array): Generator<Uint8Array> {
    const input = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let at = 0; at < input.length && this.nextLine !== "none";) {
      const start = at;
      if (this.remainingBytes > 0) {
        at = Math.min(start + this.remainingBytes, input.length);
        this.remainingBytes -= at - start;
        yield input.subarray(start, at);
      } else {
        at = input.indexOf(LF, start) + 1 || input.length;
        this.readText(input.toString("latin1", start, at));
      }
    }
  }

  /** Throws unless the body was complete. */
  end(): void {
    if (this.nextLine !== "none") throw incomplete(`the body ended within a ${this.isWithinChunk ? "chunk" : "line"}`);
    const { announced, trailers, isSigned } = this.options;
    const signature = trailers.get(TRAILER_SIGNATURE) ?? "";
    trailers.delete(TRAILER_SIGNATURE);
    if ([...trailers.keys()].sort().join() !== [...announced].sort().join()) {
      throw new S3Error(400, "MalformedTrailerError", "the trailing headers differ from x-amz-trailer");
    }
    if (announced.length === 0) return;
    if (isSigned && !/^[0-9a-f]{64}$/.test(signature)) throw incomplete("the trailer's signature is malformed");
    this.chain?.expectTrailer([...trailers].map(([name, value]) => `${name}:${value}\n`).join(""), signature);
  }

  private readText(text: string): void {
    const line = this.partialLine + text;
    this.partialLine = line.endsWith("\n") ? "" : line;
    if (this.partialLine.length > LINE_MAX_BYTES) throw incomplete("a line is too long");
    if (this.partialLine !== "") return;
    if (this.nextLine === "trailer") this.readTrailer(line.replace(/\r?\n$/, ""));
    else if (!line.endsWith("\r\n")) throw incomplete("a line ends without CR");
    else if (this.nextLine === "head") this.readHead(line.slice(0, -2));
    else if (line === "\r\n") this.nextLine = "head";
    else throw incomplete("a chunk is longer than announced");
  }

  private readHead(line: string): void {
    const { isSigned, sizeBytes } = this.options;
    const { size, signature } = chunkHead(line, isSigned);
    if (size > 0 && this.previousChunkBytes < CHUNK_MIN_BYTES) {
      throw new S3Error(
        400,
        "InvalidChunkSizeError",
        `only the last chunk may have less than ${CHUNK_MIN_BYTES} bytes`,
      );
    }
    const decoded = this.decodedBytes + size;
    if (decoded > sizeBytes) throw incomplete(`more than the ${sizeBytes} bytes in x-amz-decoded-content-length`);
    if (size === 0 && decoded < sizeBytes) throw incomplete(`${decoded} of ${sizeBytes} bytes arrived`);
    this.chain?.expectChunk(decoded, signature);
    this.decodedBytes = decoded;
    this.remainingBytes = this.previousChunkBytes = size;
    this.nextLine = size > 0 ? "empty" : "trailer";
  }

  private readTrailer(line: string): void {
    const { announced, trailers, isSigned } = this.options;
    // MinIO's clients send an empty line before the signature.
    const lacksSignature = isSigned && announced.length > 0 && !trailers.has(TRAILER_SIGNATURE);
    if (line === "" && !lacksSignature) this.nextLine = "none";
    else if (++this.trailerLineCount > TRAILER_LINES_MAX_COUNT)
      throw incomplete(`more than ${TRAILER_LINES_MAX_COUNT} lines follow the body`);
    if (line === "") return;
    const at = line.indexOf(":");
    trailers.set(line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim());
  }
}

function chunkHead(line: string, isSigned: boolean): { size: number; signature: string } {
  const pattern = isSigned ? /^([0-9a-f]{1,12});chunk-signature=([0-9a-f]{64})$/i : /^([0-9a-f]{1,12})$/i;
  const [, digits, signature = ""] = pattern.exec(line) ?? [];
  if (digits !== undefined) return { size: Number.parseInt(digits, 16), signature };
  throw incomplete("a chunk header is malformed");
}

function incomplete(what: string): S3Error {
  return new S3Error(400, "IncompleteBody", `the body is not valid aws-chunked data: ${what}`);
}
