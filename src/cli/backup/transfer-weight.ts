import { MIB } from "../../core/limits.ts";

/**
 * Returns how many concurrency slots a transfer takes. Large objects need memory and bandwidth, while small ones mostly
 * wait for syncs, which they share.
 */
export function weightOfSize(sizeBytes: number): number {
  return sizeBytes > MIB / 4 ? 4 : 1;
}
