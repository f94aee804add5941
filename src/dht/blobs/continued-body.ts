import type { BlobBody } from "../peer/peer.ts";

type Sender = Pick<BlobBody, "chunks" | "close">;

/** Opens the blob from a position, at any node. */
export type OpenRest = (from: number, error: unknown) => Promise<Sender>;

/**
 * If the node that sends a large replica fails, another one sends the rest. `start`: the position of the first byte.
 * Before that byte, the caller tries the other nodes itself, unless it sets `hasProgressed`.
 */
export function continuedBody(
  body: BlobBody,
  start: number,
  openRest: OpenRest,
  { hasProgressed = false } = {},
): BlobBody {
  const failover = new Failover(body, openRest);
  return {
    ...body,
    chunks: failover.chunks(start, { hasProgressed }),
    close: () => failover.close(),
    // If several nodes have sent it, the hash does not show whose replica is corrupt.
    hashed: async (result) => (failover.sender === body ? body.hashed(result) : undefined),
  };
}

/** The same for verified chunks from the middle of a download. */
export async function* continuedRead(
  chunks: AsyncIterable<Uint8Array>,
  start: number,
  openRest: OpenRest,
): AsyncGenerator<Uint8Array> {
  const failover = new Failover({ chunks, close: () => undefined }, openRest);
  try {
    yield* failover.chunks(start, { hasProgressed: true });
  } finally {
    failover.close();
  }
}

class Failover {
  sender: Sender;
  private readonly openRest: OpenRest;
  private isClosed = false;

  constructor(sender: Sender, openRest: OpenRest) {
    this.sender = sender;
    this.openRest = openRest;
  }

  /** A sender is replaced only if the download has progressed with it, so the attempts come to an end. */
  async *chunks(start: number, { hasProgressed }: { hasProgressed: boolean }): AsyncGenerator<Uint8Array> {
    for (let position = start; ; hasProgressed = false) {
      try {
        for await (const chunk of this.sender.chunks) {
          position += chunk.length;
          hasProgressed ||= chunk.length > 0;
          yield chunk;
        }
        return;
      } catch (error) {
        this.sender.close();
        if (this.isClosed || !hasProgressed) throw error;
        this.sender = await this.openRest(position, error).catch(() => Promise.reject(error));
        if (this.isClosed) this.sender.close();
      }
    }
  }

  close(): void {
    this.isClosed = true;
    this.sender.close();
  }
}
