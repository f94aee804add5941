import { createCRC32, createXXHash64 } from "hash-wasm";
import { WasmHighwayHash } from "highwayhasher";

const BIT_ROT_KEY = Buffer.from("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0", "hex");
const CASTAGNOLI = 0x82f63b78;

export type Hashes = Awaited<ReturnType<typeof loadHashes>>;

/** The checksums of MinIO's files. */
export async function loadHashes() {
  const [xx, crc, highway] = await Promise.all([
    createXXHash64(),
    createCRC32(CASTAGNOLI),
    WasmHighwayHash.loadModule(),
  ]);
  return {
    ofMetadata: (bytes: Uint8Array) => Number.parseInt(xx.init().update(bytes).digest().slice(-8), 16),
    ofBlock: (bytes: Uint8Array) => highway.hash256(BIT_ROT_KEY, bytes),
    crc32c: (bytes: Uint8Array) => Number.parseInt(crc.init().update(bytes).digest(), 16),
  };
}
