import { Readable } from "node:stream";

/**
 * Like `fetch` for a download, but the body has the bytes that the node has stored. `fetch` decodes a response with
 * Content-Encoding, and has no option against that, so such an object is requested a second time.
 */
export async function undecodedFetch(url: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set("accept-encoding", "identity"); // a proxy must not add an encoding of its own
  const response = await fetch(url, { ...init, headers });
  if (!response.ok || !response.headers.has("content-encoding")) return response;
  await response.body?.cancel().catch(() => undefined); // it has failed already if the header is wrong

  const { request } = await import("undici"); // on demand, because few objects need it
  const raw = await request(url, { headers: Object.fromEntries(headers), signal: init.signal ?? null });
  const fields = Object.entries(raw.headers).map(([name, value = ""]) => [name, String(value)]);
  return new Response(Readable.toWeb(raw.body) as ReadableStream<Uint8Array>, {
    status: raw.statusCode,
    headers: Object.fromEntries(fields),
  });
}
