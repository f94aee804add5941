import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { type AccessKey, ANONYMOUS } from "../../core/access-key.ts";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { Logouts } from "../../model/iam/logouts.ts";
import type { Access } from "./access.ts";
import { isOwnPage } from "./admin-sessions.ts";
import { isEqualSecret } from "./secret-check.ts";

const LOGIN_MS = 43_200_000;

const ATTRIBUTES = "Path=/; HttpOnly; SameSite=Lax";

type Head = Pick<IncomingMessage, "method" | "headers">;

export interface LoginsOptions {
  readonly access: Pick<Access, "keyOf" | "sign" | "verify">;
  readonly logouts: Logouts;
  readonly random: Pick<Random, "hex">;
  readonly clock: Pick<Clock, "wallMs">;
}

/** Login cookies. The access key signs the cookie, so it is valid on every node until that key is removed. */
export class Logins {
  private readonly options: LoginsOptions;

  constructor(options: LoginsOptions) {
    this.options = options;
  }

  /** Returns the value of `Set-Cookie`, or null for wrong credentials. Throws CROSS_ORIGIN or DONT_KNOW. */
  begin(req: Head & Pick<IncomingMessage, "socket">, name: string, secret: string): string | null {
    const { access, clock, random } = this.options;
    if (!isOwnPage(req.headers))
      throw new CaskError(
        "CROSS_ORIGIN",
        "another origin sent this login. If you use a proxy, have it forward the Host header",
      );
    const key = access.keyOf(name);
    if (!isEqualSecret(key?.secret ?? "", secret) || !key || name === ANONYMOUS) return null;
    const claim = [Buffer.from(name).toString("base64url"), Math.floor(clock.wallMs()) + LOGIN_MS, random.hex(16)];
    const isSecure = (req.socket as TLSSocket).encrypted || req.headers.origin?.startsWith("https:");
    const value = [...claim, access.sign(key, signedText(claim))].join(".");
    return `${cookieName(req)}=${value}; ${ATTRIBUTES}${isSecure ? "; Secure" : ""}`;
  }

  /**
   * Turns a valid cookie into basic authentication, so that both have the same permissions. Use it only on the main
   * port: browsers also send the cookie to the S3 port, which serves untrusted pages. Throws DONT_KNOW.
   */
  admit(req: Head): boolean {
    const { method, headers } = req;
    if (headers.cookie === undefined || !/^(basic |$)/i.test(headers.authorization ?? "")) return false;
    const followsLink = method === "GET" && headers["sec-fetch-dest"] === "document";
    const login = (followsLink || isOwnPage(headers)) && this.find(req);
    if (!login || this.options.logouts.has(login.key.name, login.id)) return false;
    headers.authorization = `Basic ${Buffer.from(`${login.key.name}:${login.key.secret}`).toString("base64")}`;
    return true;
  }

  /** Revokes the request's cookie, and any copy of it. Rejects with DONT_KNOW. */
  async end(req: Head): Promise<void> {
    const login = this.find(req);
    if (login) await this.options.logouts.add(login.key.name, login.id);
  }

  private find(req: Head): { key: AccessKey; id: string } | null {
    const [name = "", endsMs = "", id = "", signature = ""] = loginCookie(req)?.split(".") ?? [];
    if (!(Number(endsMs) > this.options.clock.wallMs()) || id.length > 32) return null;
    const key = this.options.access.keyOf(Buffer.from(name, "base64url").toString());
    if (!key || key.name === ANONYMOUS) return null;
    return this.options.access.verify(key, signedText([name, endsMs, id]), signature) ? { key, id } : null;
  }
}

/** Returns the value of the cookie, valid or not. */
export function loginCookie(req: Head): string | undefined {
  const cookie = req.headers.cookie?.split(/; */).find((each) => each.startsWith(`${cookieName(req)}=`));
  return cookie?.split("=")[1];
}

/** Returns the value of `Set-Cookie` with which a browser forgets its login. */
export function forgetLogin(req: Head): string {
  return `${cookieName(req)}=; Max-Age=0; ${ATTRIBUTES}`;
}

/**
 * The cookie's name depends on the port, because all ports of a host share their cookies but may belong to different
 * clusters.
 */
function cookieName({ headers }: Head): string {
  return `cask.login${/:(\d+)$/.exec(headers.host ?? "")?.[1] ?? ""}`;
}

function signedText(claim: readonly (string | number)[]): string {
  return `cask login ${claim.join(".")}`;
}
