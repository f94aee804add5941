import { IN_THREAD_MIN_BYTES } from "../../../src/core/hashing/hash-pool.ts";
import * as limits from "../../../src/core/limits.ts";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { stageReserveOf } from "../../../src/core/space-policy.ts";
import { READ_BATCH_BLOB_MAX_BYTES } from "../../../src/core/threads/read-thread.ts";
import { FRAME_PAYLOAD_MAX_BYTES } from "../../../src/dht/peer/frames.ts";
import { BLOCK_BYTES, FINGERPRINTED_BLOB_MIN_BYTES } from "../../../src/dht/replica/fingerprints.ts";
import { SYNC_EVERY_BYTES } from "../../../src/dht/storage/fs/staged-file.ts";
import { encryptedSize, SEGMENT_BYTES } from "../../../src/model/encryption/cipher.ts";
import { DEFERRED_MAX_BYTES } from "../../../src/model/metadata/store/deferred-rows.ts";
import type { Choices } from "./choices.ts";
import type { Span } from "./content.ts";

const { KIB, MIB } = limits;

/** S3's minimum for each part but the last. */
export const PART_MIN_BYTES = 5 * MIB;

/** More than the footer of any object in this campaign. */
const FOOTER_MAX_BYTES = 800;

const FREQUENT_THRESHOLDS = distinct([
  0,
  4 * KIB, // a block of direct I/O
  8 * KIB, // a body is joined with its headers
  limits.TINY_BLOB_MAX_BYTES,
  32 * KIB, // the row has a fingerprint
  34 * KIB, // the read thread gives a blob its own buffer
  DEFERRED_MAX_BYTES,
  SEGMENT_BYTES,
  limits.CACHED_UPLOAD_MAX_BYTES,
  limits.READ_CHUNK_BYTES,
  READ_BATCH_BLOB_MAX_BYTES,
  2 * SEGMENT_BYTES,
  256 * KIB, // admission to the cache
  FRAME_PAYLOAD_MAX_BYTES,
  BLOCK_BYTES,
  FINGERPRINTED_BLOB_MIN_BYTES,
  limits.PACKED_BLOB_MAX_BYTES,
  IN_THREAD_MIN_BYTES,
  limits.READ_LARGE_CHUNK_BYTES,
  limits.WHOLE_BLOB_MAX_BYTES,
]);

const RARE_THRESHOLDS = distinct([
  2 * limits.READ_LARGE_CHUNK_BYTES,
  2 * limits.WHOLE_BLOB_MAX_BYTES,
  4 * MIB, // what a socket buffers
  limits.SPACE_CHECK_EVERY_BYTES,
]);

const LARGE_THRESHOLDS = distinct([
  SYNC_EVERY_BYTES,
  memorySizes().stagedBytes,
  memorySizes().largeReadBytes,
  stageReserveOf(Number.POSITIVE_INFINITY),
  limits.VOUCH_BYTES_MAX,
]);

/** The size of a full segment file. Objects of this size take so long that only few seeds have them. */
const HUGE_BYTES = 256 * MIB;
const HUGE_EVERY_SEEDS = 19;

function distinct(sizes: readonly number[]): number[] {
  return [...new Set(sizes)];
}

/** Some thresholds apply to the content, some to the ciphertext, and some to the blob with its footer. */
export function chooseSize(choices: Choices, isEncrypted = false): number {
  const threshold = choices.pick(choices.oneIn(60) ? RARE_THRESHOLDS : FREQUENT_THRESHOLDS);
  const overhead = isEncrypted ? encryptedSize(threshold) - threshold : 0;
  const size = choices.pick([
    threshold + choices.pick([-1, 0, 1]),
    threshold - overhead + choices.pick([-1, 0, 1]),
    threshold - overhead - choices.below(FOOTER_MAX_BYTES),
    threshold - overhead - FOOTER_MAX_BYTES,
    choices.below(1.25 * threshold + KIB),
  ]);
  return Math.abs(size);
}

/** One size on each side of a large threshold. Consecutive seeds pair each threshold with each of three topologies. */
export function largeSizesOf(seed: number): number[] {
  const inTurn = LARGE_THRESHOLDS[Math.floor((seed - 1) / 3) % LARGE_THRESHOLDS.length] as number;
  const threshold = seed % HUGE_EVERY_SEEDS === 0 ? HUGE_BYTES : inTurn;
  const overhead = encryptedSize(threshold) - threshold + FOOTER_MAX_BYTES;
  return [threshold - overhead, threshold + 1];
}

/** A span of at least one byte, whose ends often lie at a threshold. `sizeBytes` must be positive. */
export function chooseSpan(choices: Choices, sizeBytes: number): Span {
  const position = () => (choices.oneIn(2) ? chooseSize(choices) % sizeBytes : choices.below(sizeBytes));
  const first = choices.oneIn(4) ? 0 : position();
  const second = choices.oneIn(4) ? sizeBytes - 1 : position();
  return { start: Math.min(first, second), end: Math.max(first, second) + 1 };
}
