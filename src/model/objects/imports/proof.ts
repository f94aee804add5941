import { isDeepStrictEqual } from "node:util";
import { CaskError } from "../../../core/errors.ts";
import { HASH_POOL } from "../../../core/hashing/hash-pool.ts";
import { ALGORITHMS, hasherOf } from "../../../core/hashing/hashers.ts";
import { alsoReadBy } from "../../../dht/replica/upload-buffers.ts";
import type { ObjectDetails } from "../../metadata/object-version.ts";
import { observed } from "../new-object.ts";
import type { BodyReader } from "../restore.ts";

const CHECKSUM_PREFIX = "x-amz-checksum-";

/** Response headers by their names. */
type Checksums = NonNullable<ObjectDetails["checksums"]>;

/** What the source says about an object's content: its ETag or a checksum. */
export interface Proof {
  readonly algorithm: string;
  /** In hexadecimal digits. */
  readonly digest: string;
  /** Whether the digest is that of the parts' digests. */
  readonly isOfParts: boolean;
}

/** A reader that compares the content with a digest. */
interface TestedBody {
  readonly body: BodyReader;
  /** Call it after the end of the body. */
  readonly isValid: () => boolean;
}

/** Returns what a checksum says about the content. */
export function proofOfChecksums(checksums: Checksums): Proof | undefined {
  const algorithm = Object.keys(ALGORITHMS).find((name) => checksums[CHECKSUM_PREFIX + name]);
  if (!algorithm) return undefined;
  const [value = "", partCount] = String(checksums[CHECKSUM_PREFIX + algorithm]).split("-");
  const isOfParts = partCount !== undefined || checksums[`${CHECKSUM_PREFIX}type`] === "COMPOSITE";
  return { algorithm, digest: Buffer.from(value, "base64").toString("hex"), isOfParts };
}

/** Returns a reader whose end rejects with KEY_MISMATCH unless the content matches. Each `take` must be one part. */
export function provenBy(proof: Proof, given: BodyReader): BodyReader {
  const { body, isValid } = tested(proof, given);
  return {
    take: body.take,
    async end() {
      await body.end();
      if (isValid()) return;
      throw new CaskError("KEY_MISMATCH", `its bytes do not match the ${proof.algorithm} digest from the source`);
    },
  };
}

/**
 * Tests an object's checksum, unless that is the proof which `body` demands anyway. Some servers send a wrong one for
 * intact bytes. If cask repeated it, SDKs would refuse each download.
 */
export function withChecksumTest(checksums: Checksums | undefined, proof: Proof, body: BodyReader): TestedBody {
  const stated = checksums && proofOfChecksums(checksums);
  if (!stated) return { body, isValid: () => false };
  return isDeepStrictEqual(stated, proof) ? { body, isValid: () => true } : tested(stated, body);
}

function tested({ algorithm, digest, isOfParts }: Proof, given: BodyReader): TestedBody {
  const ofObject = hasherOf(algorithm);
  let isValid = false;
  const body: BodyReader = {
    async *take(bytes) {
      if (!isOfParts) return yield* observed(given.take(bytes), [ofObject]);
      const ofPart = HASH_POOL.open(algorithm, bytes);
      try {
        yield* alsoReadBy((chunk) => ofPart.update(chunk), given.take(bytes));
        ofObject.update(Buffer.from(await ofPart.digest(), "hex"));
      } finally {
        ofPart.close();
      }
    },
    async end() {
      await given.end();
      isValid = Buffer.from(await ofObject.digest()).toString("hex") === digest;
    },
  };
  return { body, isValid: () => isValid };
}
