import { KEY_BYTES, type Key, writeKey } from "../../../src/core/key.ts";
import type { KeyDigest } from "../../../src/core/key-range.ts";
import { digestOf, hashKeyBytes, SUM_LANES } from "../../../src/dht/storage/key-table.ts";

/** Adds up keys one by one: what the digest of a key table must be equal to. */
export class KeySum {
  private count = 0;
  private readonly lanes = new Uint32Array(SUM_LANES);
  private readonly bytes = Buffer.alloc(KEY_BYTES);
  private readonly hash = new Uint32Array(SUM_LANES);

  add(key: Key): void {
    writeKey(key, this.bytes);
    hashKeyBytes(this.bytes, 0, this.hash);
    for (let lane = 0; lane < SUM_LANES; lane++) this.lanes[lane] = this.lanes[lane]! + this.hash[lane]!;
    this.count++;
  }

  digest(): KeyDigest {
    return digestOf(this.count, this.lanes);
  }
}
