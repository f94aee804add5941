import { CaskError } from "../core/errors.ts";
import type { Key } from "../core/key.ts";
import { damagedInTransit } from "../peer/frames.ts";
import type { BlobBody, ByteRange, Peer } from "../peer/peer.ts";
import { responseReader } from "../peer/response-reader.ts";

/**
 * Like `peer.get`, but the body yields only verified bytes. A node before version 0.6 verifies what it reads, yet sends
 * no checksum with it. So its range is fetched twice, and only bytes on which both transfers agree are passed on.
 */
export async function getVerifiedRange(
  peer: Pick<Peer, "get">,
  key: Key,
  range: ByteRange,
  signal: AbortSignal,
): Promise<BlobBody | null> {
  const first = await peer.get(key, range, signal);
  if (!first || first.isVerified) return first;
  try {
    const second = await peer.get(key, range, signal);
    if (!second) throw new CaskError("PEER_FAILED", `the replica of ${key} was removed while it was read`);
    const close = () => {
      first.close();
      second.close();
    };
    return { ...first, chunks: equalChunks(first, second, key), close, isVerified: true };
  } catch (error) {
    first.close();
    throw error;
  }
}

async function* equalChunks(first: BlobBody, second: BlobBody, key: Key): AsyncGenerator<Uint8Array> {
  const reader = responseReader(second.chunks);
  try {
    for await (const chunk of first.chunks) {
      const again = Buffer.concat(await reader.takeParts(chunk.length));
      if (!again.equals(chunk)) throw damagedInTransit(key);
      yield chunk;
    }
    await reader.finish();
  } finally {
    second.close();
  }
}
