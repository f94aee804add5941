import { hash } from "node:crypto";
import { HASH_POOL } from "../../../core/hashing/hash-pool.ts";
import { alsoReadBy } from "../../../dht/replica/upload-buffers.ts";
import { S3Error } from "../errors.ts";

const EMPTY_HASH = hash("sha256", "");

/** Signs chunks with the request's signing key. */
export interface ChunkSigner {
  readonly signature: string;
  /** The date and credential scope, as in the string to sign. */
  readonly scope: string;
  readonly sign: (text: string) => string;
}

/**
 * Checks the signatures of an aws-chunked body. Each covers the previous one, so that chunks can't be moved. Another
 * thread may hash the chunks, but the signing key stays on this one.
 */
export class ChunkSignatures {
  private readonly signer: ChunkSigner;
  private previous: string;
  private readonly unchecked: { readonly end: number; readonly signature: string }[] = [];
  private trailer: { readonly text: string; readonly signature: string } | undefined;

  constructor(signer: ChunkSigner) {
    this.signer = signer;
    this.previous = signer.signature;
  }

  /**
   * Registers a chunk's signature, before its bytes are passed on. `end` is the decoded length including this chunk.
   */
  expectChunk(end: number, signature: string): void {
    this.unchecked.push({ end, signature });
  }

  expectTrailer(text: string, signature: string): void {
    this.trailer = { text, signature };
  }

  /** Passes the decoded bytes on. They are authentic only once it has ended without an error. */
  async *verified(decoded: AsyncIterable<Uint8Array>, sizeBytes: number): AsyncGenerator<Uint8Array> {
    const sha256 = HASH_POOL.open("sha256", sizeBytes);
    let hashedBytes = 0;
    const update = async (bytes: Uint8Array) => {
      const cuts = this.unchecked.map(({ end }) => end - hashedBytes).filter((cut) => cut <= bytes.length);
      hashedBytes += bytes.length;
      for (const digest of await sha256.update(bytes, cuts)) this.checkChunk(digest);
    };
    try {
      yield* alsoReadBy(update, decoded);
    } finally {
      sha256.close();
    }
    this.checkEnd();
  }

  /** Must be called when all chunks with bytes were checked. */
  checkEnd(): void {
    // The last chunk has no bytes, and may have been announced after all others were hashed.
    while (this.unchecked.length > 0) this.checkChunk(EMPTY_HASH);
    if (this.trailer) this.check("TRAILER", hash("sha256", this.trailer.text), this.trailer.signature);
  }

  /** Throws unless the next chunk was signed with this SHA-256. */
  checkChunk(digest: string): void {
    this.check("PAYLOAD", `${EMPTY_HASH}\n${digest}`, this.unchecked.shift()?.signature);
  }

  private check(kind: "PAYLOAD" | "TRAILER", text: string, signature: string | undefined): void {
    const { signer, previous } = this;
    this.previous = signer.sign(`AWS4-HMAC-SHA256-${kind}\n${signer.scope}\n${previous}\n${text}`);
    if (this.previous !== signature)
      throw new S3Error(403, "SignatureDoesNotMatch", "the signature of a chunk is wrong");
  }
}
