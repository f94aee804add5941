import { CaskError } from "../errors.ts";
import type { Clock } from "./clock.ts";
import { withTimeout } from "./deadlines.ts";

/** The longest time that a request waits for other nodes, or for other requests. */
export const WAIT_MAX_MS = 20_000;

/** Rejects with DONT_KNOW when a client has waited long enough. The work goes on. */
export function withinLimit<T>(clock: Clock, work: Promise<T>): Promise<T> {
  const late = () =>
    new CaskError("DONT_KNOW", "a node is catching up on metadata, or its disk is slow: try again later");
  return withTimeout(clock, WAIT_MAX_MS, work, late);
}
