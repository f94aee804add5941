/** Reads the bytes of a version: verifies each block, decrypts, and decompresses. */
import { buffer } from "node:stream/consumers";
import { ByteReader } from "../../core/byte-reader.ts";
import { MIB } from "../../core/limits.ts";
import { decrypted, hmac, plainSize } from "./format/encryption.ts";
import { decompressed } from "./format/s2.ts";
import { readXlMeta, type XlPart, type XlVersion } from "./format/xl-meta.ts";
import type { Volume } from "./volume.ts";

const HASH_BYTES = 32;
const CONFIG_MAX_BYTES = 8 * MIB;
const COMPRESSIONS = ["klauspost/compress/s2", "golang/snappy/LZ77"];

export interface Part {
  readonly sizeBytes: number;
  /** Yields exactly that many bytes, or throws. */
  read(): AsyncGenerator<Buffer>;
}

/** `folder`: that of the object. Throws if a file is missing or has the wrong size. */
export function partsOf(volume: Volume, folder: string, { data, internal }: XlVersion, key?: Buffer): Part[] {
  const compression = internal.get("compression")?.toString();
  if (compression && !COMPRESSIONS.includes(compression)) throw new Error(`its compression ${compression} is unknown`);
  if (!data) return [];
  const { blockBytes, parts } = data;
  const sizeOf = ({ storedBytes, actualBytes }: XlPart) => {
    if (!compression) return key ? plainSize(storedBytes) : storedBytes;
    return Number((parts.length === 1 && internal.get("actual-size")) || actualBytes);
  };
  return parts.map((part) => {
    const { number, storedBytes } = part;
    const sizeBytes = sizeOf(part);
    if (!Number.isSafeInteger(sizeBytes) || sizeBytes < 0) throw new Error(`the size of its part ${number} is invalid`);
    const file = `${folder}/${data.folder}/part.${number}`;
    // Releases before 2025 drop the flag when an object is copied onto itself.
    const inline = internal.has("inline-data") || !volume.stat(file) ? data.inline : undefined;
    const fileBytes = storedBytes + HASH_BYTES * Math.ceil(storedBytes / blockBytes);
    const foundBytes = fileBytes && (inline?.length ?? volume.sizeOf(file));
    if (foundBytes !== fileBytes)
      throw new Error(`its part ${number} is damaged: it has ${foundBytes} of ${fileBytes} bytes`);
    async function* stored() {
      yield* inline ? [inline] : volume.chunks(file, HASH_BYTES + blockBytes);
    }
    const read = () => {
      let chunks = verified(stored(), storedBytes, blockBytes, volume);
      if (key) chunks = decrypted(chunks, internal.has("encrypted-multipart") ? partKey(key, number) : key);
      return ofSize(compression ? decompressed(chunks, volume.hashes) : chunks, sizeBytes);
    };
    return { sizeBytes, read };
  });
}

/** Reads one of the small objects in which MinIO keeps settings and users. */
export async function readConfig(volume: Volume, folder: string): Promise<Buffer> {
  const [latest] = readXlMeta(volume.read(`${folder}/xl.meta`, CONFIG_MAX_BYTES), volume.hashes);
  const [part, more] = latest ? partsOf(volume, folder, latest) : [];
  if (!part || more || part.sizeBytes > CONFIG_MAX_BYTES) throw new Error("it is empty or too large");
  return buffer(part.read());
}

function partKey(key: Buffer, number: number): Buffer {
  const message = Buffer.alloc(4);
  message.writeUInt32LE(number);
  return hmac(key, message);
}

async function* verified(
  chunks: AsyncIterable<Buffer>,
  sizeBytes: number,
  blockBytes: number,
  { hashes }: Volume,
): AsyncGenerator<Buffer> {
  const reader = new ByteReader(chunks);
  try {
    for (let rest = sizeBytes; rest > 0; rest -= blockBytes) {
      const expected = await reader.take(HASH_BYTES);
      const block = await reader.take(Math.min(rest, blockBytes));
      if (!expected.equals(hashes.ofBlock(block)))
        throw new Error("its data is damaged: a block fails its checksum (bit rot)");
      yield block;
    }
  } finally {
    await reader.close();
  }
}

async function* ofSize(chunks: AsyncIterable<Buffer>, sizeBytes: number): AsyncGenerator<Buffer> {
  let rest = sizeBytes;
  for await (const chunk of chunks) {
    rest -= chunk.length;
    if (rest < 0) break;
    yield chunk;
  }
  if (rest !== 0) throw new Error("its data is damaged: its size differs from that in its metadata");
}
