import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from "node:http";
import { isIP } from "node:net";
import { CaskError } from "../../core/errors.ts";

const READING = new Set(["GET", "HEAD", "OPTIONS"]);
const SHOWN_MAX_CHARS = 100;
const PERMITTED_SECONDS = 3_600;

export interface BrowserCheckOptions {
  readonly baseUrl: string;
  readonly allowedHosts: readonly string[];
}

/**
 * Keeps cross-origin pages from using this node through the browser of somebody behind the
 * firewall. There are two ways to do that:
 *
 * - The page sends a request to this node (CSRF). Browsers then name the site in `Origin`.
 * - The site's own host name resolves to this node (DNS rebinding), so that its page may read the
 *   responses. The name in `Host` shows that, except over TLS, where the certificate prevents it.
 *
 * Scripts can't set `Origin`, `Host` and `Sec-Fetch-Site`.
 */
export class BrowserCheck {
  private readonly allowed: ReadonlySet<string>;
  private readonly ownName: string;

  constructor({ baseUrl, allowedHosts }: BrowserCheckOptions) {
    this.allowed = new Set(allowedHosts);
    this.ownName = new URL(baseUrl).hostname;
  }

  /** Throws CROSS_ORIGIN if a page of another site may have sent the request. */
  check({ method = "", headers }: Pick<IncomingMessage, "method" | "headers">): void {
    if (!READING.has(method)) this.checkOrigin(headers);
    else if (isBrowser(headers)) this.checkHost(headers);
  }

  /** Adds CORS headers for allowed origins. Returns true if the request was a preflight, which is then answered. */
  permit({ method, headers }: Pick<IncomingMessage, "method" | "headers">, res: ServerResponse): boolean {
    const from = headers.origin === undefined ? null : URL.parse(headers.origin);
    if (!from || !this.allowed.has(from.hostname)) return false;
    res.setHeader("access-control-allow-origin", from.origin);
    res.setHeader("access-control-expose-headers", "*");
    res.setHeader("vary", "origin");
    if (method !== "OPTIONS") return false;
    res.setHeader("access-control-allow-headers", headers["access-control-request-headers"] ?? "*");
    res.setHeader("access-control-allow-methods", "GET, HEAD, PUT, POST, DELETE");
    res.setHeader("access-control-max-age", PERMITTED_SECONDS);
    res.writeHead(204).end();
    return true;
  }

  private checkOrigin({ origin, host, "sec-fetch-site": site }: IncomingHttpHeaders): void {
    if (site === "same-origin" || (site === undefined && origin === undefined)) return;
    const from = URL.parse(origin ?? "");
    if (from && this.allowed.has(from.hostname)) return;
    if (from && from.host === urlOf(host)?.host && this.isKnown(from.hostname)) return;
    throw new CaskError(
      "CROSS_ORIGIN",
      `a page of ${shortened(origin)} sent this request. To allow that, add the page's host name to CASK_ALLOWED_HOSTS`,
    );
  }

  private checkHost({ host, "sec-fetch-site": site }: IncomingHttpHeaders): void {
    // Browsers send Sec-Fetch-Site only over TLS and to loopback addresses.
    if (host === undefined || site !== undefined || this.isKnown(urlOf(host)?.hostname ?? "")) return;
    throw unknownHost(host);
  }

  /** Whether a browser uses a host name that anybody may have registered, as `*` in CASK_ALLOWED_HOSTS permits. */
  mayBeRebound(headers: IncomingHttpHeaders): boolean {
    if (headers.host === undefined || headers["sec-fetch-site"] !== undefined || !isBrowser(headers)) return false;
    const name = urlOf(headers.host)?.hostname ?? "";
    const isOfBucket = [this.ownName, ...this.allowed].some((domain) => name.endsWith(`.${domain}`));
    return !this.isOwn(name) && !isOfBucket;
  }

  private isKnown(name: string): boolean {
    return this.isOwn(name) || this.allowed.has("*");
  }

  /** Host names without a dot, such as `localhost` or a container's, are safe because nobody can register them. */
  private isOwn(name: string): boolean {
    return (
      (name !== "" && !name.includes(".") && !name.includes(":")) ||
      isIP(name.replace(/^\[|\]$/g, "")) !== 0 ||
      name === this.ownName ||
      this.allowed.has(name)
    );
  }
}

export function unknownHost(host: string | undefined): CaskError {
  return new CaskError(
    "CROSS_ORIGIN",
    `this node does not know the host name ${shortened(host)}. Use its IP address, or add the name to CASK_ALLOWED_HOSTS`,
  );
}

/**
 * A script can set `User-Agent`, but can't remove `Accept-Language`. Node.js's `fetch` sends that too, but with a
 * header that scripts can't set. Only browsers send `Origin`.
 */
function isBrowser({ "user-agent": agent = "", origin, ...headers }: IncomingHttpHeaders): boolean {
  const isLikeOne = headers["accept-language"] !== undefined && headers["sec-fetch-mode"] === undefined;
  return isLikeOne || origin !== undefined || /^mozilla\//i.test(agent);
}

function urlOf(host: string | undefined): URL | null {
  return URL.parse(`http://${host}`);
}

function shortened(text = "another site"): string {
  return text.slice(0, SHOWN_MAX_CHARS);
}
