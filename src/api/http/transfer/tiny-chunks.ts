/**
 * Node.js makes a buffer of each chunk of a body, whose objects take some hundred bytes. Streams, parsers and the
 * memory budget count only the bytes in it, so one body of 2 MB in chunks of one byte would fill a small server. Such a
 * body can't be refused: a client that streams a text may send each line as a chunk.
 */

import type { IncomingMessage } from "node:http";
import type { Clock } from "../../../core/async/clock.ts";
import { KIB } from "../../../core/limits.ts";

const TINY_BELOW_BYTES = 512;

/** So many tiny chunks of a body are passed on as they are, because any body may have a few. */
export const UNJOINED_COUNT = 32;

const JOINED_MAX_BYTES = 4 * KIB;

/** A slow client's bytes are passed on after this time, or its reader would take the client for stalled. */
export const JOIN_MAX_MS = 250;

/** Joins the tiny chunks of a body before they enter its stream. Must be called before the first one arrives. */
export function joinTinyChunks(req: IncomingMessage, clock: Clock): void {
  const { headers } = req;
  if (!headers["transfer-encoding"] && Number(headers["content-length"] ?? 0) < TINY_BELOW_BYTES) return;
  const push = req.push;
  let tinyCount = 0;
  let joined: Buffer | undefined;
  let joinedBytes = 0;
  let cancelTimer: (() => void) | undefined;

  const flush = () => {
    if (!joined || joinedBytes === 0) return;
    cancelTimer?.();
    const bytes = Buffer.from(joined.subarray(0, joinedBytes));
    joinedBytes = 0;
    push.call(req, bytes);
  };

  const pushJoined = (chunk: Buffer | null) => {
    if (chunk === null || chunk.length >= TINY_BELOW_BYTES || ++tinyCount <= UNJOINED_COUNT) {
      flush();
      return push.call(req, chunk);
    }
    if (joinedBytes + chunk.length > JOINED_MAX_BYTES) flush();
    if (joinedBytes === 0) cancelTimer = clock.timer(JOIN_MAX_MS, flush);
    joined ??= Buffer.allocUnsafeSlow(JOINED_MAX_BYTES);
    joinedBytes += chunk.copy(joined, joinedBytes);
    return req.readableLength < req.readableHighWaterMark;
  };
  // V8 allocates a function in the old generation if its literal is assigned to a property. The request and its body
  // would then survive until a full collection.
  req.push = pushJoined;
}
