import type { IncomingHttpHeaders } from "node:http";

/**
 * Returns "http" or "https". A proxy that terminates TLS says so in a header. Of several proxies, the first one talks
 * to the client.
 */
export function protocolOf(
  { headers, socket }: { readonly headers: IncomingHttpHeaders; readonly socket?: object },
  trustsProxy = true,
): string {
  const own = socket && "encrypted" in socket ? "https" : "http";
  if (!trustsProxy) return own;
  const forwarded =
    headers["x-forwarded-proto"]?.toString() ?? /^[^,]*\bproto="?(\w+)/i.exec(headers.forwarded ?? "")?.[1];
  return /^https?\b/i.exec(forwarded ?? "")?.[0].toLowerCase() ?? own;
}
