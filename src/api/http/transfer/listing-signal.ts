import type { ServerResponse } from "node:http";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";

export const CHECK_CLIENT_EVERY_MS = 2_000;

/**
 * Like `closeSignal`, for a long read that sends nothing meanwhile. Until the server writes, a client that has left
 * looks like one that has only closed its sending side. Such a client therefore gets its response only if that is ready
 * soon.
 */
export function listingSignal(res: ServerResponse, clock: Pick<Clock, "timer">): AbortSignal {
  const controller = new AbortController();
  const abort = () => controller.abort(new CaskError("BAD_REQUEST", "the client closed the connection"));
  const check = () => {
    if (res.req.socket.readable) cancelCheck = clock.timer(CHECK_CLIENT_EVERY_MS, check);
    else abort();
  };
  let cancelCheck = clock.timer(CHECK_CLIENT_EVERY_MS, check);
  res.once("close", () => {
    cancelCheck();
    if (!res.writableFinished) abort();
  });
  return controller.signal;
}
