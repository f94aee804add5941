import type { IncomingMessage } from "node:http";
import { type AccessKey, ANONYMOUS, administersAll } from "../core/access-key.ts";
import { CaskError } from "../core/errors.ts";
import { ANY_PREFIX, type GrantedRight, grantsOf, hasRight, type Scope } from "../core/grants.ts";
import { STORED_SECRET, type StoredKeys, uncertainKeys } from "../files/system/stored-keys.ts";
import { HEADER } from "../peer/protocol.ts";
import { decodePath, FILES_PATH, type Need, needOf, pathOf, type Route } from "../protocol/routes.ts";
import type { AdminSessions } from "./admin-sessions.ts";
import type { BrowserCheck } from "./browser-check.ts";
import { isEqualSecret, type SecretCheck } from "./secret-check.ts";
import { VisibleNames } from "./visible-names.ts";

/** The bucket of the common build cache. */
export const CACHE_BUCKET = "cache";

export interface AccessOptions {
  readonly keys: readonly AccessKey[];
  readonly stored: Pick<StoredKeys, "hasAny" | "isCertain" | "named" | "withSecret" | "hadSecret">;
  /** Buckets whose keys also read the common build cache. */
  readonly cacheSpaces: readonly string[];
  readonly browsers: Pick<BrowserCheck, "check">;
  readonly secrets: Pick<SecretCheck, "acceptsOperator">;
  readonly sessions: Pick<AdminSessions, "accepts">;
  /** Why this node must not serve clients, or null. */
  readonly closedBecause: () => string | null;
}

type Head = Pick<IncomingMessage, "method" | "headers">;

interface Asked {
  /** `limit`: change the quota of a bucket. */
  readonly need: Need | "limit";
  /** Null if the request is not about a single one. */
  readonly bucket: string | null;
  /** By default, the request needs the right for the whole bucket. */
  readonly scope?: Scope;
  /** By default, that of the headers. Null: unknown credentials. */
  readonly key?: AccessKey | null;
  /** No page of another site can have sent the request, or it may do so. */
  readonly isTrusted?: boolean;
}

/** Decides for all ports who may do what. Without access keys, everybody may do everything. */
export class Access {
  private readonly options: AccessOptions;
  private keys: readonly AccessKey[];

  constructor(options: AccessOptions) {
    this.options = options;
    this.keys = options.keys;
  }

  /** Replaces the keys of CASK_ACCESS_KEYS. */
  renew(keys: readonly AccessKey[]): void {
    this.keys = keys;
  }

  /** What requests without credentials may do. */
  private get everybody(): AccessKey | null {
    return this.keys.find((key) => key.name === ANONYMOUS) ?? null;
  }

  /** True without access keys. */
  get isOpen(): boolean {
    return this.keys.length === 0;
  }

  /** Whether requests without credentials may read all files. */
  get isPublic(): boolean {
    return this.isOpen || this.everybody?.buckets === null;
  }

  get closedBecause(): string | null {
    if (!this.isOpen || !this.options.stored.hasAny) return this.options.closedBecause();
    return "the cluster has stored access keys, but this node has no CASK_ACCESS_KEYS: set it, or remove them with `cask key remove`";
  }

  /** Throws DONT_KNOW while it is uncertain whether there is such a key. */
  keyOf(name: string): AccessKey | null {
    const { stored } = this.options;
    const key = this.keys.find((each) => each.name === name) ?? stored.named(name);
    if (key || name === ANONYMOUS || stored.isCertain) return key;
    throw uncertainKeys();
  }

  /** `route`: undefined for other paths, which may be spellings that only express accepts. */
  checkRoute(req: IncomingMessage, route: Route | undefined): void {
    const isRead = req.method === "GET" || req.method === "HEAD";
    const need = (route && needOf(route, req)) ?? (isRead ? "inspect" : "write");
    this.check(req, { need, ...this.placeOf(req, route, need) });
  }

  private placeOf(req: IncomingMessage, route: Route | undefined, need: Need): Pick<Asked, "bucket" | "scope"> {
    if (route?.name === "cache") return { bucket: this.cacheBucketOf(req) };
    const [, bucket = "", name = ""] = (route?.name === "files" && FILES_PATH.exec(pathOf(req))) || [];
    if (bucket === "") return { bucket: null };
    return { bucket: decodePath(bucket), scope: decodePath(name) || (need === "read" ? ANY_PREFIX : undefined) };
  }

  /**
   * Every request passes this check, on each port. Throws CROSS_ORIGIN, CLOSED, DONT_KNOW, UNAUTHORIZED or
   * FORBIDDEN. Routes for nodes and operators check the cluster secret, too.
   */
  check(req: Head, { need, bucket, scope, key = this.keyFor(req), isTrusted = false }: Asked): void {
    if (!isTrusted) this.options.browsers.check(req);
    if (need === "operate" && !key && !req.headers[HEADER.secret]) this.assertUnknown(req);
    if (need === "nothing" || need === "node" || need === "operate") return;
    const { closedBecause } = this;
    if (closedBecause !== null) throw new CaskError("CLOSED", closedBecause);
    if (this.may(key, need, bucket, scope)) return;
    if (!key) this.assertUnknown(req);
    const what = need === "configure" ? "change settings" : need === "limit" ? "administer" : RIGHT_FOR[need];
    const part = key?.grants && scope !== ANY_PREFIX ? `${scope === undefined ? "all" : "this part"} of ` : "";
    const needed = `the right to ${what}${bucket === null ? "" : ` in ${part}${bucket}`}`;
    // A browser asks for other credentials only after 401.
    if (!key || key.name === ANONYMOUS || isLoggedInPage(req)) {
      throw new CaskError("UNAUTHORIZED", `send an access key with ${needed}, as a bearer token or a password`);
    }
    throw new CaskError("FORBIDDEN", `the access key ${key.name} does not have ${needed}`);
  }

  /** Whether a request with this key passes `check`. Known keys may also do what everybody may. */
  may(key: AccessKey | null, need: keyof typeof RIGHT_FOR, bucket: string | null, scope?: Scope): boolean {
    if (this.isOpen) return true;
    return (
      key !== null && [key, this.everybody].some((each) => each !== null && this.allows(each, need, bucket, scope))
    );
  }

  /** What lists show to a request with this key. */
  visibleNames(key: AccessKey | null, bucket: string, need: "read" | "inspect" = "read"): VisibleNames {
    if (this.may(key, need, bucket)) return new VisibleNames([""]);
    const own = key?.grants?.filter((grant) => grant.bucket === bucket) ?? [];
    return new VisibleNames(own.map(({ prefix }) => prefix));
  }

  private allows(key: AccessKey, need: keyof typeof RIGHT_FOR, bucket: string | null, scope: Scope): boolean {
    if (need === "list" && key.name !== ANONYMOUS) return true;
    if (need === "inspect" && key.name === ANONYMOUS) return false;
    // Outside contributors hold the keys of spaces, and must not remove their limits.
    const isLimited = need === "configure" && key.buckets !== null && this.options.cacheSpaces.includes(bucket ?? "");
    return hasRight(key, isLimited ? "admin" : RIGHT_FOR[need], bucket, scope);
  }

  /**
   * Whether an operator sent the request: with the cluster secret, with a key that administers all
   * buckets, or in a browser that has sent either before. `secret`: that of a form.
   */
  isOperator(req: Head, secret: unknown): boolean {
    const { secrets, sessions } = this.options;
    if (secrets.acceptsOperator(req.headers[HEADER.secret]) || secrets.acceptsOperator(secret)) return true;
    const keys = [this.keyFor(req), typeof secret === "string" ? this.withSecret(secret) : null];
    return keys.some((key) => key !== null && administersAll(key)) || sessions.accepts(req);
  }

  /** Whether a browser may remember the secret of a form. A session would outlast the removal of a stored key. */
  beginsSession(secret: unknown): boolean {
    const key = typeof secret === "string" ? this.configuredWith(secret) : null;
    return this.options.secrets.acceptsOperator(secret) || (key !== null && administersAll(key));
  }

  /** The bucket in which a request to the build cache stores its entries. */
  cacheBucketOf(req: Head): string {
    const key = this.keyFor(req);
    const whole = key ? grantsOf(key).filter(({ prefix }) => prefix === "") : [];
    return whole.find(({ bucket }) => this.options.cacheSpaces.includes(bucket ?? ""))?.bucket ?? CACHE_BUCKET;
  }

  /** Returns the key of a request, or null. */
  keyFor({ headers }: Pick<IncomingMessage, "headers">): AccessKey | null {
    if (!headers.authorization) return this.everybody;
    const given = credentialsIn(headers);
    const key = given && this.withSecret(given.secret);
    return key && (given.name ?? key.name) === key.name ? key : null;
  }

  /** Throws DONT_KNOW if unknown credentials may be those of a stored key. */
  private assertUnknown({ headers }: Head): void {
    const [{ stored }, secret] = [this.options, credentialsIn(headers)?.secret ?? ""];
    if (!stored.isCertain && (STORED_SECRET.test(secret) || stored.hadSecret(secret))) throw uncertainKeys();
  }

  private withSecret(secret: string): AccessKey | null {
    return this.configuredWith(secret) ?? this.options.stored.withSecret(secret);
  }

  /** Compares all secrets, so that the time does not reveal which one was close. */
  private configuredWith(secret: string): AccessKey | null {
    const matches = this.keys.filter((key) => isEqualSecret(key.secret, secret) && key.name !== ANONYMOUS);
    return matches[0] ?? null;
  }
}

const RIGHT_FOR = {
  list: "read",
  read: "read",
  inspect: "read",
  add: "add",
  write: "write",
  configure: "write",
  limit: "admin",
} as const satisfies Partial<Record<Asked["need"], GrantedRight>>;

/** Returns null unless the request has a bearer token, which has no name, or basic authentication. */
function credentialsIn({ authorization = "" }: Head["headers"]): { name?: string; secret: string } | null {
  const [, scheme = "", value = ""] = /^(\S+) (.*)$/.exec(authorization) ?? []; // a password may have spaces
  if (/^bearer$/i.test(scheme)) return { secret: value };
  if (!/^basic$/i.test(scheme)) return null;
  const [name = "", ...secret] = Buffer.from(value, "base64").toString("utf8").split(":");
  return { name, secret: secret.join(":") };
}

function isLoggedInPage({ headers }: Head): boolean {
  return /^basic /i.test(headers.authorization ?? "") && (headers.accept ?? "").includes("text/html");
}
