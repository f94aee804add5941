import { LRUCache } from "lru-cache";
import type { Key } from "../../core/key.ts";
import { releaseBuffer } from "../../core/memory/buffer-pool.ts";
import { assertKnownFormat } from "../storage/fs/volume-record.ts";

/**
 * The blob of an object ends with a footer: JSON, its length in 4 bytes, and these 16 bytes. It
 * contains a random id, so no two uploads have the same blob, and the blob can be deleted with its
 * object. It also allows to rebuild lost metadata.
 */
const MAGIC = Buffer.from("9d3c1a77e0425fb1a86e4bd90cf2635e", "hex");
const LENGTH_BYTES = 4;

/** Footers without a format have the first one. Only those of encrypted objects have the second. */
const FORMAT = 2;

const REMEMBERED_MAX_COUNT = 10_000;

/** Bytes behind the JSON. */
export const END_BYTES = LENGTH_BYTES + MAGIC.length;

/** What a row and a footer say about the encryption of an object. Their other hashes are those of the ciphertext. */
export interface Encrypted {
  /** The id of a master key, or `client`. */
  readonly key: string;
  /** Only for the key of a client: a salt, and what the key derives from it. */
  readonly check?: string | undefined;
  /** The hashes of the plaintext, encrypted, in Base64. An unfinished upload has none. */
  readonly hashes?: string | undefined;
}

export interface Footer {
  readonly id: string;
  /** The part number, counted from 1. */
  readonly part: number;
  readonly bucket: string;
  readonly name: string;
  readonly type: string | null;
  readonly headers: Readonly<Record<string, string>>;
  readonly metadata: Readonly<Record<string, string>>;
  readonly modifiedMs: number;
  readonly expiresMs: number | null;
  readonly sizeBytes: number;
  readonly sha1: string;
  readonly encryption?: Encrypted | undefined;
  /** See `ObjectDetails.rewrite`. */
  readonly rewrite?: string | undefined;
  /** Only in buckets with versioning, as in the row at the time of the upload. */
  readonly isVersioned?: boolean | undefined;
  readonly retention?: { readonly mode: "GOVERNANCE" | "COMPLIANCE"; readonly untilMs: number } | undefined;
  readonly legalHold?: boolean | undefined;
  /** Only for a version from MinIO, as in its row. */
  readonly foreignId?: string | undefined;
  readonly shownMs?: number;
  readonly order?: readonly [ms: number, id: string, step: number];
}

export function encodeFooter(footer: Footer): Buffer {
  const json = Buffer.from(JSON.stringify({ format: footer.encryption ? FORMAT : 1, ...footer }));
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(json.length);
  return Buffer.concat([json, length, MAGIC]);
}

/** `bytes`: the last bytes of a blob, at least as many as `tailOf` keeps. */
export function endsWithFooter(bytes: Uint8Array): boolean {
  return bytes.length >= END_BYTES && MAGIC.equals(bytes.subarray(-MAGIC.length));
}

/** Returns the last bytes of a blob after another chunk of it, enough for `endsWithFooter`. */
export function tailOf(before: Uint8Array, chunk: Uint8Array): Uint8Array {
  if (chunk.length >= END_BYTES) return Uint8Array.from(chunk.subarray(-END_BYTES));
  return Buffer.concat([before, chunk]).subarray(-END_BYTES);
}

/** Reads and releases the last chunks of a blob. */
export async function chunksEndWithFooter(chunks: AsyncIterable<Uint8Array>): Promise<boolean> {
  let tail: Uint8Array = Buffer.alloc(0);
  for await (const chunk of chunks) {
    tail = tailOf(tail, chunk);
    releaseBuffer(chunk);
  }
  return endsWithFooter(tail);
}

/** Finds out which blobs belong to objects. Remembers it, because each look is a request on S3. */
export class FooterCheck {
  private readonly known = new LRUCache<Key, boolean>({ maxSize: REMEMBERED_MAX_COUNT, sizeCalculation: () => 1 });

  /** `chunks`: returns the bytes of the blob from a position to its end. */
  async has(key: Key, sizeBytes: number, chunks: (start: number) => AsyncIterable<Uint8Array>): Promise<boolean> {
    const known = this.known.get(key);
    if (known !== undefined) return known;
    const found = await chunksEndWithFooter(chunks(Math.max(0, sizeBytes - END_BYTES)));
    this.known.set(key, found);
    return found;
  }
}

/** Returns null if the blob has no footer, or `bytes` begins within it. Throws BAD_ROOT if it has a later format. */
export function readFooter(bytes: Buffer): Footer | null {
  if (!endsWithFooter(bytes)) return null;
  const end = bytes.length - END_BYTES;
  const begin = end - bytes.readUInt32BE(end);
  if (begin < 0) return null;
  const { format = 1, ...footer } = JSON.parse(bytes.toString("utf8", begin, end)) as Footer & { format?: number };
  assertKnownFormat(format, FORMAT, `the footer of ${footer.bucket}/${footer.name}`);
  return footer;
}
