import type { Readable } from "node:stream";
import { Agent } from "undici";

/** The agent needs no header timeout, because `NodeRequests` has its own. */
const AGENT = new Agent({ headersTimeout: 0, allowH2: false });

/**
 * Stands for `fetch` where many bytes are sent: web streams take more time than all other work. The
 * result has only what `NodeRequests` needs, and its `body` is a stream of Node.js.
 */
export async function plainFetch(
  url: string,
  { method = "GET", headers, body, signal }: RequestInit,
): Promise<Response> {
  const { origin, pathname, search } = new URL(url);
  const response = await AGENT.request({
    origin,
    path: pathname + search,
    method,
    headers: Object.fromEntries(headers as Headers),
    body: body ? (body as unknown as Readable) : null,
    signal: signal ?? null,
  });
  return {
    ok: response.statusCode < 300,
    status: response.statusCode,
    headers: { get: (name: string) => response.headers[name] ?? null, has: (name: string) => name in response.headers },
    body: response.body,
    text: () => response.body.text(),
    arrayBuffer: () => response.body.arrayBuffer(),
  } as unknown as Response;
}
