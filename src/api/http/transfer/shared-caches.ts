/**
 * Keeps a shared cache, such as a proxy or a CDN, from giving a response to clients whom cask would refuse it.
 *
 * HTTP forbids a shared cache to reuse the response to a request with `Authorization`, unless that response says
 * `public`. But nginx does not follow that rule, and no cache knows cask's other credentials: the login cookie, the
 * cluster secret and a presigned URL. So each response says for itself who may reuse it.
 */
import type { IncomingMessage, ServerResponse } from "node:http";

/**
 * The directives that let a shared cache reuse a response without asking again, or that hide only some of its fields.
 */
const FOR_SHARED_CACHES = /^(public$|s-maxage=|private=)/i;
const NOT_SHARED = /^(private|no-store)$/i;

/** Returns a `Cache-Control` that means the same to the client's own cache, and that no shared cache may store. */
export function privateCacheControl(cacheControl: string): string {
  const directives = (cacheControl.match(/(?:[^,"]|"[^"]*")+/g) ?? []).map((directive) => directive.trim());
  const kept = directives.filter((directive) => directive !== "" && !FOR_SHARED_CACHES.test(directive));
  const isPrivate = kept.some((directive) => NOT_SHARED.test(directive));
  return (isPrivate ? kept : ["private", ...kept]).join(", ");
}

/**
 * Lets a cache reuse the response only for requests that have the same value in this header. All names go into one
 * line, because nginx before 1.23 reads only the last.
 */
export function varyBy(res: ServerResponse, header: string): void {
  const before = res.getHeader("vary");
  res.setHeader("vary", before === undefined ? header : `${before}, ${header}`);
}

/**
 * Call it for a download that not everybody may have. A cache may still hold the object from the time when it was
 * public, and revalidate that entry with this client's credentials. nginx then renews it for everybody, whatever
 * `Cache-Control` the 304 has. With `Vary`, it does so only for requests with the same credentials. Those of an
 * anonymous client are what a policy can test.
 */
export function varyByCredentials(
  { headers }: Pick<IncomingMessage, "headers">,
  res: ServerResponse,
  hasLoginCookie = false,
): void {
  if (hasLoginCookie) varyBy(res, "Cookie");
  varyBy(res, headers.authorization === undefined ? "Referer, User-Agent" : "Authorization");
}

/** No cache may serve a download after its link has expired, and a page must not pass the link on. */
export const LINK_HEADERS = { "cache-control": "private, no-cache", "referrer-policy": "no-referrer" };
