/**
 * Large replicas and their ranges travel between nodes in frames, so that the receiver can verify each piece before it
 * passes it on. A blob's hash can't do that: it says nothing about a range, and is known only after the last byte.
 *
 * A frame is the length of its payload (4 bytes, big-endian), a fingerprint (16 bytes), and the payload. The sender
 * frames only bytes that it has verified.
 */
import { CaskError } from "../../core/errors.ts";
import { FINGERPRINT_BYTES, fingerprintOfParts } from "../../core/hashing/fingerprinter.ts";
import type { Key } from "../../core/key.ts";
import { KIB } from "../../core/limits.ts";
import type { ByteRange } from "./peer.ts";
import { responseReader } from "./response-reader.ts";

/** A node asks for frames in `Accept`. Go nodes do not, and get plain bytes. */
export const FRAMES_TYPE = "application/vnd.cask.frames";

/** The receiver holds one payload in memory for each download. */
export const FRAME_PAYLOAD_MAX_BYTES = 256 * KIB;

const LENGTH_BYTES = 4;

export interface FramedBlob {
  readonly key: Key;
  /** The size of the whole blob, also for a range. */
  readonly sizeBytes: number;
}

/** The fingerprint also covers the blob and the position, so that damage to the HTTP headers is detected too. */
export function frameHeader(blob: FramedBlob, position: number, payload: readonly Uint8Array[]): Buffer {
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(payload.reduce((sum, part) => sum + part.length, 0));
  const origin = Buffer.from(`${blob.key} ${blob.sizeBytes} ${position}\n`);
  return Buffer.concat([length, fingerprintOfParts([origin, ...payload])]);
}

/** Yields each payload once it matches its fingerprint. Rejects with CORRUPT, or PEER_FAILED if frames are missing. */
export async function* decodeFrames(
  chunks: AsyncIterable<Uint8Array>,
  blob: FramedBlob,
  range: ByteRange,
): AsyncGenerator<Uint8Array> {
  const reader = responseReader(chunks);
  let position = range.start;
  try {
    do {
      const header = Buffer.concat(await reader.takeParts(LENGTH_BYTES + FINGERPRINT_BYTES));
      const length = header.readUInt32BE();
      const maxLength = Math.min(FRAME_PAYLOAD_MAX_BYTES, range.end + 1 - position);
      if (length === 0 || length > maxLength) throw damagedInTransit(blob.key);
      const payload = await reader.takeParts(length);
      if (!header.equals(frameHeader(blob, position, payload))) throw damagedInTransit(blob.key);
      position += length;
      yield* payload;
    } while (position <= range.end);
    await reader.finish();
  } finally {
    await reader.close();
  }
}

export function damagedInTransit(key: Key): CaskError {
  return new CaskError(
    "CORRUPT",
    `bytes of ${key} were damaged in transit from another node; if this repeats, check the network and the memory`,
  );
}
