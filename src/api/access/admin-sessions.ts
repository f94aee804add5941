import { createHmac } from "node:crypto";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import type { Clock } from "../../core/async/clock.ts";
import type { Random } from "../../core/random.ts";
import { isEqualSecret } from "./secret-check.ts";

/** A session ends after this time, or when the browser or the node restarts. */
const SESSION_SECONDS = 43_200;

export interface AdminSessionsOptions {
  /** Names the cookie, because all ports of a host share their cookies. */
  readonly uuid: string;
  readonly random: Pick<Random, "hex">;
  readonly clock: Pick<Clock, "wallMs">;
}

/**
 * Session cookies for operators who have entered the secret in a browser. Scripts can't read the cookie, and it is
 * accepted only from this node's pages, because browsers also send it with other same-site requests: from objects
 * served on the S3 port, and from applications on other hosts of the domain.
 */
export class AdminSessions {
  private readonly options: AdminSessionsOptions;
  private key: string;

  constructor(options: AdminSessionsOptions) {
    this.options = options;
    this.key = options.random.hex(32);
  }

  /** Invalidates all sessions. */
  end(): void {
    this.key = this.options.random.hex(32);
  }

  /** Starts a session, and returns the value of `Set-Cookie`. */
  begin({ socket }: Pick<IncomingMessage, "socket">): string {
    const ends = Math.floor(this.options.clock.wallMs() / 1_000) + SESSION_SECONDS;
    const secure = (socket as TLSSocket).encrypted ? "; Secure" : "";
    return `${this.name}=${ends}.${this.sign(ends)}; Path=/; HttpOnly; SameSite=Strict${secure}`;
  }

  /** Returns the value of `Set-Cookie` with which a browser forgets its session. */
  forget(): string {
    return `${this.name}=; Path=/; Max-Age=0; HttpOnly; SameSite=Strict`;
  }

  accepts({ headers }: Pick<IncomingMessage, "headers">): boolean {
    if (!isOwnPage(headers)) return false;
    const cookies = (headers.cookie ?? "").split(/; */).filter((cookie) => cookie.startsWith(`${this.name}=`));
    return cookies.some((cookie) => {
      const [ends = "", signature = ""] = cookie.slice(this.name.length + 1).split(".");
      return isEqualSecret(this.sign(Number(ends)), signature) && Number(ends) * 1_000 > this.options.clock.wallMs();
    });
  }

  private get name(): string {
    return `cask-${this.options.uuid}`;
  }

  private sign(ends: number): string {
    return createHmac("sha256", this.key).update(String(ends)).digest("hex");
  }
}

/** Whether the request is same-origin. Browsers send `Origin` or `Sec-Fetch-Site` with every mutating request. */
export function isOwnPage({ origin, host, "sec-fetch-site": site }: IncomingHttpHeaders): boolean {
  if (site !== undefined) return site === "same-origin" || site === "none";
  return origin === undefined || URL.parse(origin)?.host === host;
}
