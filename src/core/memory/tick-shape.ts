import { executionAsyncResource } from "node:async_hooks";

const kept: object[] = [];

/**
 * Keeps one of the objects that `process.nextTick` creates, and with it their hidden class. V8 drops an unused class
 * when it shrinks the heap of an idle process, as it does seconds after the start. `nextTick` then takes a slow path
 * for good, which costs a relayed small download more than a tenth.
 */
export function keepTickShape(): void {
  process.nextTick(() => kept.push(executionAsyncResource()));
}
