import { type Clock, withGrace } from "./clock.ts";

/** Rejects with `late()` after `ms`, counted from `lastProgressMs()`. The work continues. */
export function withTimeout<T>(
  clock: Clock,
  ms: number,
  work: Promise<T>,
  late: () => Error,
  lastProgressMs?: () => number,
): Promise<T> {
  const waitMs = withGrace(clock, ms);
  return new Promise((resolve, reject) => {
    const onTimer = () => {
      const restMs = lastProgressMs ? lastProgressMs() + waitMs - clock.nowMs() : 0;
      if (restMs > 0) cancel = clock.timer(restMs, onTimer);
      else reject(late());
    };
    let cancel = clock.timer(waitMs, onTimer);
    work.then(
      (result) => {
        cancel();
        resolve(result);
      },
      (error: unknown) => {
        cancel();
        reject(error);
      },
    );
  });
}

/**
 * Waits until `isDone`, which is asked at once and after each event, or until all events have ended, with success
 * or not, or for `ms`. Resolves with `isDone`.
 */
export function untilAny(
  clock: Clock,
  ms: number,
  events: readonly Promise<unknown>[],
  isDone: () => boolean,
): Promise<boolean> {
  if (events.length === 0) return Promise.resolve(isDone());
  return new Promise((resolve) => {
    let open = events.length;
    let cancel: (() => void) | undefined = clock.timer(withGrace(clock, ms), () => check(true));
    const check = (isLast: boolean) => {
      if (!cancel) return;
      const result = isDone();
      if (!result && !isLast) return;
      cancel();
      cancel = undefined;
      resolve(result);
    };
    const ended = () => check(--open === 0);
    for (const event of events) event.then(ended, ended);
    check(false);
  });
}

/** Yields the items, each with a timeout. A hanging iterator is abandoned, not closed. */
export async function* eachWithTimeout<T>(
  items: AsyncIterable<T>,
  withTimeout: (step: Promise<IteratorResult<T>>) => Promise<IteratorResult<T>>,
): AsyncGenerator<T> {
  const iterator = items[Symbol.asyncIterator]();
  let hangs = false;
  try {
    while (true) {
      const step = iterator.next();
      hangs = true;
      const { done, value } = await withTimeout(step);
      hangs = false;
      if (done) return;
      yield value;
    }
  } finally {
    if (!hangs && iterator.return) await withTimeout(iterator.return(undefined));
  }
}

/** Rejects once the signal is aborted. `Promise.race` would leak a reaction for each call. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return work;
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) onAbort();
    else signal.addEventListener("abort", onAbort, { once: true });
    work.then(
      (result) => {
        signal.removeEventListener("abort", onAbort);
        resolve(result);
      },
      (error: unknown) => {
        signal.removeEventListener("abort", onAbort);
        reject(error);
      },
    );
  });
}
