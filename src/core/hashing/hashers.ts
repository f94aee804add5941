import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import { late } from "../runtime/late.ts";
import { CrcKind } from "./crc.ts";

const xxh = late<typeof import("@aws-sdk/checksums/xxh")>("@aws-sdk/checksums/xxh");

export interface Hasher {
  update(bytes: Uint8Array): void;
  digest(): Promise<Uint8Array> | Uint8Array;
}

export interface Algorithm {
  readonly create: () => Hasher;
  /** Length of a checksum. */
  readonly bytes: number;
  /** The CRC polynomial in reversed bit order. Absent for other algorithms. */
  readonly polynomial?: bigint;
}

class Crc32 implements Hasher {
  private value = 0;

  update(bytes: Uint8Array): void {
    this.value = crc32(bytes, this.value);
  }

  digest(): Uint8Array {
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32BE(this.value);
    return bytes;
  }
}

/** Indexed by the suffix of the `x-amz-checksum-*` header. */
export const ALGORITHMS: Readonly<Record<string, Algorithm>> = {
  crc32: { create: () => new Crc32(), bytes: 4, polynomial: 0xedb88320n },
  crc32c: new CrcKind(0x82f63b78n, 4),
  crc64nvme: new CrcKind(0x9a6c9329ac4bc9b5n, 8),
  sha1: { create: () => createHash("sha1"), bytes: 20 },
  sha256: { create: () => createHash("sha256"), bytes: 32 },
  sha512: { create: () => createHash("sha512"), bytes: 64 },
  md5: { create: () => createHash("md5"), bytes: 16 },
  xxhash64: { create: () => new (xxh().Xxh64)(), bytes: 8 },
  xxhash3: { create: () => new (xxh().Xxh3_64)(), bytes: 8 },
  xxhash128: { create: () => new (xxh().Xxh3_128)(), bytes: 16 },
};

export function hasherOf(algorithm: string): Hasher {
  return (ALGORITHMS[algorithm] as Algorithm).create();
}
