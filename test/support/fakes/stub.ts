import { settle } from "./manual-clock.ts";

/** Stands for a large object, of which the code under test uses only these members. */
export function stub<T>(members: object): T {
  return members as T;
}

/** Returns the result of `work`, or the code of its error, after the status if it has one. */
export function outcomeOf<T>(work: () => T): T | string {
  try {
    return work();
  } catch (error) {
    const { status, code } = error as { status?: number; code?: string };
    if (code === undefined) throw error;
    return status === undefined ? code : `${status} ${code}`;
  }
}

/** Whether the promise still waits after everything else had its turn. */
export function isPending(promise: Promise<unknown>): Promise<boolean> {
  return Promise.race([Promise.allSettled([promise]).then(() => false), settle().then(() => true)]);
}

export async function* streamOf<T>(...items: T[]): AsyncGenerator<T> {
  yield* items;
}

export function spyLog() {
  return { debug: jest.fn(), info: jest.fn(), warn: jest.fn(), error: jest.fn(), fatal: jest.fn() };
}
