/** The format "AES-GCM-HKDF Streaming" of Google's Tink, with SHA-256, keys of 32 bytes and segments of 64 KiB. */
import { createCipheriv, createDecipheriv, createSecretKey, hkdfSync, type KeyObject } from "node:crypto";
import { CaskError } from "../../core/errors.ts";
import { assertNotReleased, releaseBuffer } from "../../core/memory/buffer-pool.ts";
import type { Random } from "../../core/random.ts";
import type { ByteRange } from "../../dht/peer/peer.ts";

export const KEY_BYTES = 32;

/** The header holds its own length, a salt, and the prefix of all nonces. */
export const HEADER_BYTES = 40;

/** The size of a ciphertext segment with its tag. The header counts as a part of the first segment. */
export const SEGMENT_BYTES = 65_536;

const TAG_BYTES = 16;
const NONCE_BYTES = 12;
const PLAIN_BYTES = SEGMENT_BYTES - TAG_BYTES;

/** The associated data, so that one kind of message is never taken for the other. */
export type Purpose = "cask content" | "cask hashes" | "cask secrets" | `cask backup ${string}`;

type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;

function segmentAt(position: number): number {
  return Math.floor((position + HEADER_BYTES) / PLAIN_BYTES);
}

export function encryptedSize(plainBytes: number): number {
  return HEADER_BYTES + plainBytes + TAG_BYTES * (segmentAt(plainBytes - 1) + 1);
}

/** Throws BAD_REQUEST if no ciphertext has this size. */
export function plainSize(encryptedBytes: number): number {
  const plainBytes = encryptedBytes - HEADER_BYTES - TAG_BYTES * Math.ceil(encryptedBytes / SEGMENT_BYTES);
  if (plainBytes >= 0 && encryptedSize(plainBytes) === encryptedBytes) return plainBytes;
  throw new CaskError("BAD_REQUEST", `no encrypted content has ${encryptedBytes} bytes`);
}

/** Returns where the segments are that contain a range of the plaintext. The first one begins with the header. */
export function segmentsOf({ start, end }: ByteRange, plainBytes: number): ByteRange {
  const until = Math.min(encryptedSize(plainBytes), (segmentAt(end) + 1) * SEGMENT_BYTES);
  return { start: segmentAt(start) * SEGMENT_BYTES, end: until - 1 };
}

export interface Decrypting {
  /** The size of the whole plaintext. */
  readonly plainBytes: number;
  /** Default: all. The chunks must begin at `segmentsOf(range)`. */
  readonly range?: ByteRange;
  /** Needed unless the chunks begin with it. */
  readonly header?: Uint8Array | undefined;
}

/** A master key or the key of a client. Neither JSON nor a log shows its bytes. */
export class Cipher {
  readonly #secret: KeyObject;

  constructor(secret: Uint8Array) {
    this.#secret = createSecretKey(secret);
  }

  derive(salt: Uint8Array | string, info: string): Buffer {
    return Buffer.from(hkdfSync("sha256", this.#secret, salt, info, KEY_BYTES));
  }

  encrypt(bytes: Uint8Array, purpose: Purpose, random: Random): Buffer {
    const segments = this.begin(purpose, random);
    const cutter = new Cutter(PLAIN_BYTES, HEADER_BYTES);
    const first = cutter.add(bytes).flatMap((pieces) => segments.encrypt(pieces, false));
    return Buffer.concat([segments.header, ...first, ...segments.encrypt(cutter.rest, true)]);
  }

  /** Releases the chunks. Yields small pieces, which nobody else uses. */
  async *encryptChunks(chunks: Chunks, random: Random, purpose: Purpose = "cask content"): AsyncGenerator<Uint8Array> {
    const segments = this.begin(purpose, random);
    const cutter = new Cutter(PLAIN_BYTES, HEADER_BYTES);
    const header = [segments.header];
    for await (const chunk of chunks) {
      try {
        for (const pieces of cutter.add(chunk)) yield* [...header.splice(0), ...segments.encrypt(pieces, false)];
      } finally {
        cutter.release(chunk);
      }
    }
    yield Buffer.concat([...header, ...segments.encrypt(cutter.rest, true)]);
  }

  /** Throws INTERNAL if the bytes were changed, or have another key. */
  decrypt(bytes: Uint8Array, purpose: Purpose): Buffer {
    const segments = new Segments(this, bytes.subarray(0, HEADER_BYTES), purpose, 0);
    const cutter = new Cutter(SEGMENT_BYTES, HEADER_BYTES);
    const first = cutter.add(bytes.subarray(HEADER_BYTES)).map((pieces) => segments.decrypt(joined(pieces), false));
    return joined([...first, segments.decrypt(joined(cutter.rest), true)]);
  }

  /** Yields no byte of a segment before its tag was verified. Releases the chunks, and throws as `decrypt` does. */
  async *decryptChunks(chunks: Chunks, { plainBytes, range, header }: Decrypting): AsyncGenerator<Uint8Array> {
    const { start, end } = range ?? { start: 0, end: plainBytes - 1 };
    const cutter = new Cutter(SEGMENT_BYTES, 0);
    let number = segmentAt(start);
    let segments: Segments | undefined;
    const open = (pieces: readonly Uint8Array[]) => {
      const bytes = joined(pieces);
      segments ??= new Segments(this, header ?? bytes.subarray(0, HEADER_BYTES), "cask content", number);
      const body = number === 0 ? bytes.subarray(HEADER_BYTES) : bytes;
      const plain = segments.decrypt(body, number === segmentAt(plainBytes - 1));
      const at = Math.max(0, number++ * PLAIN_BYTES - HEADER_BYTES);
      return plain.subarray(Math.max(0, start - at), end + 1 - at);
    };
    for await (const chunk of chunks) {
      try {
        for (const pieces of cutter.add(chunk)) yield open(pieces);
      } finally {
        cutter.release(chunk);
      }
    }
    if (number !== segmentAt(end)) throw notAuthentic();
    yield open(cutter.rest);
  }

  /** Like `decryptChunks`, for a whole message of unknown size. */
  async *decryptStream(chunks: Chunks, purpose: Purpose): AsyncGenerator<Uint8Array> {
    const cutter = new Cutter(SEGMENT_BYTES, 0);
    let segments: Segments | undefined;
    const open = (pieces: readonly Uint8Array[], isLast: boolean) => {
      const bytes = joined(pieces);
      if (segments) return segments.decrypt(bytes, isLast);
      segments = new Segments(this, bytes.subarray(0, HEADER_BYTES), purpose, 0);
      return segments.decrypt(bytes.subarray(HEADER_BYTES), isLast);
    };
    for await (const chunk of chunks) {
      try {
        for (const pieces of cutter.add(chunk)) yield open(pieces, false);
      } finally {
        cutter.release(chunk);
      }
    }
    yield open(cutter.rest, true);
  }

  private begin(purpose: Purpose, random: Random): Segments {
    return new Segments(this, Buffer.from(HEADER_BYTES.toString(16) + random.hex(HEADER_BYTES - 1), "hex"), purpose, 0);
  }
}

/** The segments of one message, in their order. */
class Segments {
  readonly header: Uint8Array;
  /** With plain bytes as its key, each cipher takes several times as long to make. */
  private readonly key: KeyObject;
  private readonly nonce = Buffer.alloc(NONCE_BYTES);
  private number: number;

  constructor(cipher: Cipher, header: Uint8Array, purpose: Purpose, number: number) {
    if (header.length !== HEADER_BYTES || header[0] !== HEADER_BYTES) throw notAuthentic();
    this.header = header;
    this.key = createSecretKey(cipher.derive(header.subarray(1, 1 + KEY_BYTES), purpose));
    this.nonce.set(header.subarray(1 + KEY_BYTES));
    this.number = number;
  }

  encrypt(pieces: readonly Uint8Array[], isLast: boolean): Uint8Array[] {
    const cipher = createCipheriv("aes-256-gcm", this.key, this.nextNonce(isLast));
    const encrypted = pieces.map((piece) => cipher.update(piece));
    cipher.final();
    return [...encrypted, cipher.getAuthTag()];
  }

  decrypt(bytes: Uint8Array, isLast: boolean): Buffer {
    try {
      const decipher = createDecipheriv("aes-256-gcm", this.key, this.nextNonce(isLast), { authTagLength: TAG_BYTES });
      const plain = decipher.setAuthTag(bytes.subarray(-TAG_BYTES)).update(bytes.subarray(0, -TAG_BYTES));
      decipher.final();
      return plain;
    } catch (error) {
      throw notAuthentic(error);
    }
  }

  private nextNonce(isLast: boolean): Buffer {
    this.nonce.writeUInt32BE(this.number++, NONCE_BYTES - 5);
    this.nonce[NONCE_BYTES - 1] = Number(isLast);
    return this.nonce;
  }
}

/** Cuts chunks into segments. A full one stays in `rest` until more follows, because it may be the last. */
class Cutter {
  rest: Uint8Array[] = [];
  private readonly segmentBytes: number;
  private roomBytes: number;

  constructor(segmentBytes: number, usedBytes: number) {
    this.segmentBytes = segmentBytes;
    this.roomBytes = segmentBytes - usedBytes;
  }

  add(chunk: Uint8Array): Uint8Array[][] {
    const full: Uint8Array[][] = [];
    let left = chunk;
    while (left.length > this.roomBytes) {
      full.push(this.roomBytes === 0 ? this.rest : [...this.rest, left.subarray(0, this.roomBytes)]);
      left = left.subarray(this.roomBytes);
      this.rest = [];
      this.roomBytes = this.segmentBytes;
    }
    if (left.length > 0) this.rest.push(left);
    this.roomBytes -= left.length;
    return full;
  }

  /** Copies what it still needs of the last chunk. */
  release(chunk: Uint8Array): void {
    assertNotReleased(chunk);
    if (chunk.length > 0) this.rest.push(Buffer.from(this.rest.pop() as Uint8Array));
    releaseBuffer(chunk);
  }
}

function joined<Piece extends Uint8Array>(pieces: readonly Piece[]): Piece | Buffer {
  return pieces.length === 1 ? (pieces[0] as Piece) : Buffer.concat(pieces);
}

/** A failed decryption is not reported as CORRUPT: the replica matches its hash, so no other one is better. */
function notAuthentic(cause?: unknown): CaskError {
  return new CaskError("INTERNAL", "the encrypted content was changed, or has another key: restore the object", cause);
}
