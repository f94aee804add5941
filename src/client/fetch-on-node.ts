/** `fetch` follows rules for browsers that are wrong for a client of an object store, and no option lifts them. */

import { Readable } from "node:stream";
import { BLOCKED_PORTS } from "../core/blocked-ports.ts";

const STATUSES_WITHOUT_BODY = [204, 205, 304];

/** Like `fetch`, but also reaches a port that browsers block. */
export function anyPortFetch(url: string, init: RequestInit): Promise<Response> {
  return isAtBlockedPort(url) ? rawFetch(url, init) : fetch(url, init);
}

/**
 * Like `anyPortFetch` for a download, but the body has the bytes that the node has stored. `fetch` decodes a response
 * with Content-Encoding, so such an object is requested a second time.
 */
export async function undecodedFetch(url: string, init: RequestInit): Promise<Response> {
  const headers = new Headers(init.headers);
  headers.set("accept-encoding", "identity"); // a proxy must not add an encoding of its own
  if (isAtBlockedPort(url)) return rawFetch(url, { ...init, headers });
  const response = await fetch(url, { ...init, headers });
  if (!response.ok || !response.headers.has("content-encoding")) return response;
  await response.body?.cancel().catch(() => undefined); // it has failed already if the header is wrong
  return rawFetch(url, { ...init, headers });
}

function isAtBlockedPort(url: string): boolean {
  return BLOCKED_PORTS.has(Number(new URL(url).port));
}

async function rawFetch(url: string, { method = "GET", headers, body, signal }: RequestInit): Promise<Response> {
  const { request } = await import("undici"); // on demand, because few requests need it
  const raw = await request(url, {
    method,
    headers: Object.fromEntries(new Headers(headers)),
    body: (body ?? null) as Readable | null, // undici also takes a Blob and an iterable
    signal: signal ?? null,
  });
  const fields = Object.entries(raw.headers).map(([name, value = ""]) => [name, String(value)]);
  const head = { status: raw.statusCode, headers: Object.fromEntries(fields) };
  if (!STATUSES_WITHOUT_BODY.includes(raw.statusCode)) {
    return new Response(Readable.toWeb(raw.body) as ReadableStream<Uint8Array>, head);
  }
  await raw.body.dump();
  return new Response(null, head);
}
