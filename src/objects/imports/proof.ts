import { CaskError } from "../../core/errors.ts";
import { HASH_POOL } from "../../core/hashing/hash-pool.ts";
import { hasherOf } from "../../core/hashing/hashers.ts";
import { alsoReadBy } from "../../replica/upload-buffers.ts";
import { observed } from "../new-object.ts";
import type { BodyReader } from "../restore.ts";

/** What the source says about an object's content: its ETag or a checksum. */
export interface Proof {
  readonly algorithm: string;
  /** In hexadecimal digits. */
  readonly digest: string;
  /** Whether the digest is that of the parts' digests. */
  readonly isOfParts: boolean;
}

/** Returns a reader whose end rejects with KEY_MISMATCH unless the content matches. Each `take` must be one part. */
export function provenBy({ algorithm, digest, isOfParts }: Proof, body: BodyReader): BodyReader {
  const ofObject = hasherOf(algorithm);
  return {
    async *take(bytes) {
      if (!isOfParts) return yield* observed(body.take(bytes), [ofObject]);
      const ofPart = HASH_POOL.open(algorithm, bytes);
      try {
        yield* alsoReadBy((chunk) => ofPart.update(chunk), body.take(bytes));
        ofObject.update(Buffer.from(await ofPart.digest(), "hex"));
      } finally {
        ofPart.close();
      }
    },
    async end() {
      await body.end();
      if (Buffer.from(await ofObject.digest()).toString("hex") === digest) return;
      throw new CaskError("KEY_MISMATCH", `its bytes do not match the ${algorithm} digest from the source`);
    },
  };
}
