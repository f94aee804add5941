import { createHash, type Hash } from "node:crypto";
import { checksumOf, type Hasher, hasherOf } from "./checksums.ts";

/** What is computed besides the MD5. */
export interface WantedHashes {
  /** The checksum algorithm. */
  readonly algorithm: string | null;
  readonly hasSha256: boolean;
}

export interface Digests {
  /** In hexadecimal, like `sha256`. */
  readonly md5: string;
  readonly sha256: string | null;
  /** In base64. Empty without an algorithm. */
  readonly checksum: string;
}

/** The hashes of one body that S3 needs. */
export class BodyHashes {
  private readonly md5 = createHash("md5");
  private readonly sha256: Hash | null;
  private readonly checksum: Hasher | null;

  constructor({ algorithm, hasSha256 }: WantedHashes) {
    this.checksum = algorithm === null ? null : hasherOf(algorithm);
    this.sha256 = hasSha256 ? createHash("sha256") : null;
  }

  update(bytes: Uint8Array): void {
    for (const hash of [this.md5, this.sha256, this.checksum]) hash?.update(bytes);
  }

  async end(): Promise<Digests> {
    const checksum = this.checksum ? await checksumOf(this.checksum) : "";
    return { md5: this.md5.digest("hex"), sha256: this.sha256?.digest("hex") ?? null, checksum };
  }
}
