/** The pools that uploads and downloads share. A pool never shrinks, so separate ones would add up their peaks. */
import { KIB, WHOLE_BLOB_MAX_BYTES } from "../limits.ts";
import { memorySizes } from "./budget.ts";
import { BufferPool } from "./buffer-pool.ts";

/** For a whole blob, or one read of a larger one. */
export const LARGE_BUFFERS = new BufferPool(WHOLE_BLOB_MAX_BYTES, () => memorySizes().largeBufferCount);

/** A stream needs two or three buffers at a time, so these are smaller. */
export const STREAM_BUFFERS = new BufferPool(512 * KIB, () => memorySizes().streamBufferCount);
