import type { Hash } from "node:crypto";
import { type Hasher, hasherOf } from "./hashers.ts";

/**
 * The hash of a stream, computed on this thread or on another. Wait for each call before the next. Digests are
 * hexadecimal.
 */
export interface RunningHash {
  /**
   * `cuts`: offsets in `bytes` at which one message ends and the next begins. Returns the digests of those that end.
   */
  update(bytes: Uint8Array, cuts?: readonly number[]): Promise<string[]>;
  /** Ends the hash. */
  digest(): Promise<string>;
  /** More bytes may follow. Only for the algorithms of `node:crypto`. */
  digestSoFar(): Promise<string>;
  /** Must be called unless `digest` was. */
  close(): void;
}

export class LocalHash implements RunningHash {
  private readonly algorithm: string;
  private hasher: Hasher;

  constructor(algorithm: string) {
    this.algorithm = algorithm;
    this.hasher = hasherOf(algorithm);
  }

  /** Hashes further bytes. The caller may reuse them as soon as the call returns. */
  update(bytes: Uint8Array, cuts: readonly number[] = []): Promise<string[]> {
    const digests = cuts.map((cut, i) => {
      this.hasher.update(bytes.subarray(cuts[i - 1], cut));
      const digest = this.digest();
      this.hasher = hasherOf(this.algorithm);
      return digest;
    });
    this.hasher.update(bytes.subarray(cuts.at(-1)));
    return Promise.all(digests);
  }

  async digest(): Promise<string> {
    // A copy would use up Node's buffer pool, whose slabs only a full collection frees. A hash thread seldom has one.
    const { buffer, byteOffset, length } = await this.hasher.digest();
    return Buffer.from(buffer, byteOffset, length).toString("hex");
  }

  async digestSoFar(): Promise<string> {
    return (this.hasher as Hash).copy().digest("hex");
  }

  close(): void {
    // It holds nothing but memory.
  }
}
