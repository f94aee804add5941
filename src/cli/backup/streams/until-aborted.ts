import { abortable } from "../../../core/async/deadlines.ts";

/** Rejects as soon as the signal is aborted, also while the source is silent. */
export async function* untilAborted<T>(items: AsyncIterable<T>, signal: AbortSignal | undefined): AsyncGenerator<T> {
  const iterator = items[Symbol.asyncIterator]();
  try {
    for (;;) {
      const { done, value } = await abortable(iterator.next(), signal);
      if (done) return;
      yield value;
    }
  } finally {
    iterator.return?.().catch(() => undefined); // not awaited: it waits for the silent source
  }
}
