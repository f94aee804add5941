/** A download fails after this many consecutive connections broke without progress. */
const ATTEMPTS = 5;

/**
 * Reads a download, and continues it where it broke. A server closes a connection from which nobody reads,
 * which is usual beside a slow line. `reopen` has its own attempts, so its errors are passed on.
 */
export async function* resumed(
  first: AsyncIterable<Uint8Array>,
  reopen: (offset: number) => Promise<AsyncIterable<Uint8Array>>,
  failed: (error: unknown) => Error,
): AsyncGenerator<Uint8Array> {
  let offset = 0;
  let failures = 0;
  for (let chunks = first; ; chunks = await reopen(offset)) {
    try {
      for await (const chunk of chunks) {
        offset += chunk.length;
        failures = 0;
        yield chunk;
      }
      return;
    } catch (error) {
      if (++failures === ATTEMPTS) throw failed(error);
    }
  }
}
