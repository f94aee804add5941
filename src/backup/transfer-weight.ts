import { MIB } from "../core/limits.ts";

/** Large files need memory and bandwidth. Small ones wait for syncs, which they share. */
export function weightOfSize(sizeBytes: number): number {
  return sizeBytes > MIB / 4 ? 4 : 1;
}
