import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { BlobBody, ByteRange, Peer } from "../peer/peer.ts";

/** Like `peer.get`, but the body yields only verified bytes. */
export async function getVerifiedRange(
  peer: Pick<Peer, "get">,
  key: Key,
  range: ByteRange,
  signal: AbortSignal | undefined,
): Promise<BlobBody | null> {
  const body = await peer.get(key, range, signal);
  if (!body || body.isVerified) return body;
  body.close();
  throw new CaskError("PEER_FAILED", `a range of ${key} came without checksums`);
}
