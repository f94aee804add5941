import type { RateLimit } from "../../../core/async/rate-limit.ts";
import { piecesOf } from "../../../dht/replica/opened.ts";

/** The most transfers that ever share one rate limit. */
const TRANSFERS_MAX_COUNT = 128;

export type Rate = Pick<RateLimit, "take"> & Partial<Pick<RateLimit, "bytesPerSecond">>;

/** Divides chunks, so that each transfer has its turn about once a second, and no server takes it for stalled. */
export async function* paced(chunks: AsyncIterable<Uint8Array>, rate: Rate): AsyncGenerator<Uint8Array> {
  const maxBytes = Math.ceil((rate.bytesPerSecond ?? Number.POSITIVE_INFINITY) / TRANSFERS_MAX_COUNT);
  for await (const chunk of chunks) {
    for (const piece of piecesOf(chunk, maxBytes)) {
      await rate.take(piece.length);
      yield piece;
    }
  }
}
