import { IN_THREAD_MIN_BYTES } from "../../core/hashing/hash-pool.ts";
import { decodedInBuffers } from "../../replica/upload-buffers.ts";
import { S3Error } from "../errors.ts";
import { ChunkInput, incomplete } from "./chunk-input.ts";
import { ChunkSignatures, type ChunkSigner } from "./chunk-signatures.ts";

/** As in S3, only the last chunk may be smaller. */
const CHUNK_MIN_BYTES = 8_192;
const TRAILER_LINES_MAX_COUNT = 16;
const TRAILER_SIGNATURE = "x-amz-trailer-signature";

export interface ChunkedOptions {
  /** Null: chunks have no signatures, or these are not checked. */
  readonly signer: ChunkSigner | null;
  readonly isSigned: boolean;
  /** The decoded content length that the client declared. */
  readonly sizeBytes: number;
  /** The declared trailer names, in lower case. */
  readonly announced: readonly string[];
  /** Filled with the trailers as they are read. */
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
  async function* decode(raw: AsyncIterable<Uint8Array>) {
    const input = new ChunkInput(raw);
    try {
      yield* decodedPieces(input, chain, options);
    } finally {
      await input.close();
    }
  }
  const chunks = sizeBytes >= IN_THREAD_MIN_BYTES ? decodedInBuffers(received, decode, sizeBytes) : decode(received);
  return chain ? chain.verified(chunks, sizeBytes) : chunks;
}

async function* decodedPieces(
  input: ChunkInput,
  chain: ChunkSignatures | null,
  options: ChunkedOptions,
): AsyncGenerator<Uint8Array> {
  const { isSigned, sizeBytes } = options;
  let decoded = 0;
  let previous = CHUNK_MIN_BYTES;
  while (true) {
    const { size, signature } = chunkHead(await input.line(), isSigned);
    if (size > 0 && previous < CHUNK_MIN_BYTES) {
      throw new S3Error(
        400,
        "InvalidChunkSizeError",
        `only the last chunk may have less than ${CHUNK_MIN_BYTES} bytes`,
      );
    }
    previous = size;
    decoded += size;
    if (decoded > sizeBytes) throw incomplete(`more than the ${sizeBytes} bytes in x-amz-decoded-content-length`);
    chain?.expectChunk(decoded, signature);
    for (let left = size; left > 0; ) {
      const bytes = await input.bytes(left);
      left -= bytes.length;
      yield bytes;
    }
    if (size > 0) await input.emptyLine();
    if (size === 0) break;
  }
  if (decoded < sizeBytes) throw incomplete(`${decoded} of ${sizeBytes} bytes arrived`);
  await readTrailers(input, chain, options);
}

function chunkHead(line: string, isSigned: boolean): { size: number; signature: string } {
  const pattern = isSigned ? /^([0-9a-f]{1,12});chunk-signature=([0-9a-f]{64})$/i : /^([0-9a-f]{1,12})$/i;
  const [, digits, signature = ""] = pattern.exec(line) ?? [];
  if (digits !== undefined) return { size: Number.parseInt(digits, 16), signature };
  throw incomplete("the head of a chunk is malformed");
}

async function readTrailers(
  input: ChunkInput,
  chain: ChunkSignatures | null,
  { announced, trailers, isSigned }: ChunkedOptions,
): Promise<void> {
  const isDone = () => !isSigned || announced.length === 0 || trailers.has(TRAILER_SIGNATURE);
  let count = 0;
  for (let line = await input.line(true); line !== "" || !isDone(); line = await input.line(true)) {
    if (++count > TRAILER_LINES_MAX_COUNT)
      throw incomplete(`more than ${TRAILER_LINES_MAX_COUNT} lines follow the body`);
    if (line === "") continue; // MinIO's clients send one before the signature
    const at = line.indexOf(":");
    trailers.set(line.slice(0, at).trim().toLowerCase(), line.slice(at + 1).trim());
  }
  await input.end();
  const signature = trailers.get(TRAILER_SIGNATURE) ?? "";
  trailers.delete(TRAILER_SIGNATURE);
  if ([...trailers.keys()].sort().join() !== [...announced].sort().join()) {
    throw new S3Error(400, "MalformedTrailerError", "the headers behind the body differ from x-amz-trailer");
  }
  if (announced.length === 0) return;
  if (isSigned && !/^[0-9a-f]{64}$/.test(signature)) throw incomplete("the signature behind it is malformed");
  const text = [...trailers].map(([name, value]) => `${name}:${value}\n`).join("");
  chain?.expectTrailer(text, signature);
}
