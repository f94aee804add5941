import type { BlobBody } from "../peer/peer.ts";

type Sender = Pick<BlobBody, "chunks" | "close">;

/**
 * If the node that sends a large replica fails, another one sends the rest. `start`: the position of
 * the first byte. `openRest`: opens the blob from a position, at any node.
 */
export function continuedBody(
  body: BlobBody,
  start: number,
  openRest: (from: number, error: unknown) => Promise<Sender>,
): BlobBody {
  let sender: Sender = body;
  let isClosed = false;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (let from = start; ; ) {
      let position = from;
      try {
        for await (const chunk of sender.chunks) {
          position += chunk.length;
          yield chunk;
        }
        return;
      } catch (error) {
        sender.close();
        if (isClosed || position === from) throw error;
        sender = await openRest(position, error).catch(() => Promise.reject(error));
        if (isClosed) sender.close();
        from = position;
      }
    }
  }
  return {
    ...body,
    chunks: chunks(),
    close() {
      isClosed = true;
      sender.close();
    },
    // If several nodes have sent it, the hash does not show whose replica is corrupt.
    hashed: async (result) => (sender === body ? body.hashed(result) : undefined),
  };
}
