import { ByteReader } from "../../core/byte-reader.ts";
import { CaskError } from "../../core/errors.ts";

/** Reads the body of a peer's response. Its reads reject with PEER_FAILED if the body ends early. */
export function responseReader(chunks: AsyncIterable<Uint8Array>): ByteReader {
  return new ByteReader(chunks, () => new CaskError("PEER_FAILED", "the response of another node ended early"));
}
