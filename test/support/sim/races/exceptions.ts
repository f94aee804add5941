import type { Difference } from "./comparison.ts";
import { isAmong, isPairOf, type Pair } from "./pairs.ts";

/** An outcome that no serial order has, and that cask accepts. docs/consistency.md explains each under its name. */
export interface Exception {
  readonly name: string;
  readonly reason: string;
  /** One operation of the pair is among these, and the other is among `against`. */
  readonly operations: readonly string[];
  readonly against: readonly string[];
  /** The only aspects in which the outcome may differ from a serial order. */
  readonly aspects: readonly string[];
}

export const EXCEPTIONS: readonly Exception[] = [];

/** Returns the exception that covers all differences from one serial order, if there is one. */
export function exceptionFor(pair: Pair, differences: readonly Difference[]): Exception | undefined {
  return EXCEPTIONS.find(
    ({ operations, against, aspects }) =>
      isPairOf(pair, operations, against) && differences.every(({ aspect }) => isAmong(aspect, aspects)),
  );
}
