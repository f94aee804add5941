import { setImmediate } from "node:timers/promises";
import { isPending } from "./stub.ts";

/** Stands for a disk or a peer. It responds after one turn of the event loop, with `result` or with what that returns. */
export function slow(result?: unknown): jest.Mock {
  return jest.fn(async (...args: unknown[]) => {
    await setImmediate();
    return typeof result === "function" ? result(...args) : result;
  });
}

/**
 * Runs an operation while `dependency` does not respond, and fails unless the operation waits for it. `check` asserts
 * what must hold meanwhile. Then the dependency responds, and the result is that of the operation.
 */
export async function whileBlocked<T>(
  dependency: jest.Mock,
  operation: () => Promise<T>,
  check?: () => unknown,
): Promise<T> {
  const reached = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  const respond = dependency.getMockImplementation();
  dependency.mockImplementation(async (...args: unknown[]) => {
    reached.resolve();
    await released.promise;
    return respond?.(...args);
  });
  const running = operation();
  try {
    await Promise.race([reached.promise, Promise.allSettled([running])]);
    if (!(await isPending(running))) throw new Error("the operation did not wait for its dependency");
    await check?.();
  } finally {
    dependency.mockImplementation(respond);
    released.resolve();
  }
  return running;
}
