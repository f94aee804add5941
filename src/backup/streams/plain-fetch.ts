import type { Readable } from "node:stream";
import { Agent } from "undici";
import { MIB } from "../../core/limits.ts";
import { PooledDownload } from "../../http/transfer/pooled-download.ts";

/** A smaller download gains less than its own connection costs. Infinity turns `pooledFetch` off. */
export const POOLED_MIN_BYTES = 4 * MIB;

/** `NodeRequests` limits the time until a response. */
const AGENT = new Agent({ headersTimeout: 0 });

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
    signal,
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

/** Like `plainFetch` for a GET, with chunks in pooled buffers. After anything but a plain success, it asks again. */
export async function pooledFetch(url: string, init: RequestInit): Promise<Response> {
  const download = new PooledDownload(new URL(url), init);
  if (await download.begins) return { ok: true, body: download.chunks() } as unknown as Response;
  return plainFetch(url, init);
}
