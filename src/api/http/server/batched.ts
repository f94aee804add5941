import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";

/** Each request may hold the first chunk of its body, and is charged for that only once its handler runs. */
const BATCH_MAX_COUNT = 128;

/**
 * Handles the requests of one turn of the event loop together, when all of them have been read. Each step then runs for
 * all requests in a row, from the CPU's caches. A single request does not wait.
 */
export function batched(handler: RequestListener): RequestListener {
  const waiting: [IncomingMessage, ServerResponse][] = [];
  const handleAll = () => {
    // Without a connection, the handler would wait for events that have passed.
    for (const [request, response] of waiting.splice(0)) if (!request.socket.destroyed) handler(request, response);
  };
  return (request, response) => {
    const count = waiting.push([request, response]);
    if (count === 1) setImmediate(handleAll);
    else if (count === BATCH_MAX_COUNT) handleAll();
  };
}
