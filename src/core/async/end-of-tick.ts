/**
 * Resolves once all promise callbacks that can run without I/O have run. It takes no turn of the event loop, so it
 * gathers work that has arrived together without delaying any.
 */
export function endOfTick(): Promise<void> {
  return new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)));
}
