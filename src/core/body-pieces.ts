const PIECE_BYTES = 64 * 1_024;

/**
 * Divides bytes for sending. A socket reports nothing until a whole write has left, so on a slow link, one large write
 * looks like a stalled connection.
 */
export function* bodyPieces(bytes: Uint8Array): Generator<Uint8Array> {
  if (isOnePiece(bytes)) yield bytes;
  else for (let at = 0; at < bytes.length; at += PIECE_BYTES) yield bytes.subarray(at, at + PIECE_BYTES);
}

export function isOnePiece(bytes: Uint8Array): boolean {
  return bytes.length <= PIECE_BYTES;
}
