import type { Key } from "../../core/key.ts";
import type { Peer } from "../peer/peer.ts";
import { verifiedChunks } from "../replica/verify.ts";

/** Reads and verifies this node's replica for a transfer. It is opened only once the receiver takes bytes. */
export async function* ownChunks(own: Pick<Peer, "get">, key: Key, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const body = await own.get(key, undefined, signal);
  if (!body) throw new Error("the local replica was deleted");
  yield* verifiedChunks(body, key);
}
