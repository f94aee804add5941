import { createHmac } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { type AccessKey, ANONYMOUS, administersAll, type ServiceAccount } from "../../core/access-key.ts";
import { CaskError } from "../../core/errors.ts";
import { ANY_PREFIX, grantsOf, type Scope } from "../../core/grants.ts";
import { HEADER } from "../../dht/peer/protocol.ts";
import type { BucketStatements } from "../../model/buckets/bucket-statements.ts";
import { type Action, groupOf } from "../../model/iam/policy/actions.ts";
import {
  type Decision,
  evaluate,
  type Question,
  type Sources,
  type Statement,
} from "../../model/iam/policy/evaluate.ts";
import { LIST_BUCKETS, statementsOfPermissions } from "../../model/iam/policy/permissions.ts";
import { damagedPolicy, STORED_SECRET, type StoredKeys, uncertainKeys } from "../../model/iam/stored-keys.ts";
import { compile, type StoredPolicies } from "../../model/iam/stored-policies.ts";
import { isDeleteMarker, type Version } from "../../model/metadata/object-version.ts";
import { protocolOf } from "../http/server/protocol.ts";
import { needOf, type Route } from "../schemas/routes.ts";
import type { AdminSessions } from "./admin-sessions.ts";
import { type BrowserCheck, unknownHost } from "./browser-check.ts";
import { type Caller, noteVerdict, withConditions } from "./caller.ts";
import { HistoryAccess, type HistoryAccessOptions, isAdministrator } from "./history-access.ts";
import { ListFilter } from "./list-filter.ts";
import type { Proxies } from "./proxies.ts";
import { RequestClient } from "./request-client.ts";
import { NEVER_PUBLIC, questionOf } from "./route-questions.ts";
import { isEqualSecret, type SecretCheck } from "./secret-check.ts";

/** The bucket of the shared build cache. */
export const CACHE_BUCKET = "cache";

/** Reserved for documentation (RFC 5737), so it belongs to nobody's network. */
const OUTSIDE_ADDRESS = "192.0.2.1";

export interface AccessOptions {
  readonly keys: readonly AccessKey[];
  readonly stored: Pick<
    StoredKeys,
    "hasAny" | "isCertain" | "named" | "removedMs" | "withSecret" | "hadSecret" | "assertReadable" | "signingKeysOf"
  > &
    HistoryAccessOptions["stored"];
  readonly deleted: HistoryAccessOptions["deleted"];
  /** Buckets whose access keys may also read the shared build cache. */
  readonly cacheSpaces: readonly string[];
  readonly buckets: Pick<BucketStatements, "statements" | "areKnown" | "exists" | "refresh">;
  readonly policies: Pick<StoredPolicies, "statementsOf">;
  /** Whether a proxy terminates TLS for this node (CASK_TLS_PROXY). */
  readonly hasTlsProxy: boolean;
  readonly proxies: Proxies;
  readonly browsers: Pick<BrowserCheck, "check" | "mayBeRebound">;
  readonly secrets: Pick<SecretCheck, "acceptsOperator">;
  readonly sessions: Pick<AdminSessions, "accepts">;
  /** The audit log names the action of each request, even if all are allowed. */
  readonly isAudited: boolean;
  /** Why this node must not serve clients, or null. */
  readonly closedBecause: () => string | null;
}

type Head = Pick<IncomingMessage, "method" | "headers"> & Partial<Pick<IncomingMessage, "socket">>;

export interface Asked extends Question {
  /** Admit the request without an Allow, unless a statement denies it. */
  readonly unlessDenied?: boolean;
}

const NONE: readonly Statement[] = [];
const OPEN: Decision = { isAllowed: true, statement: undefined };

/** A bucket policy cannot deny these actions to the bucket's administrators, so they can always correct it. */
const CORRECTING = new Set<Action>([
  "s3:GetBucketPolicy",
  "s3:PutBucketPolicy",
  "s3:DeleteBucketPolicy",
  "s3:GetBucketLocation",
]);

/** Authorizes requests on all ports. If no access keys are configured, every request is allowed. */
export class Access {
  readonly history: HistoryAccess;
  private readonly options: AccessOptions;
  private keys: readonly AccessKey[];
  private readonly compiled = new WeakMap<AccessKey | ServiceAccount, readonly Statement[]>();

  constructor(options: AccessOptions) {
    this.options = options;
    this.keys = options.keys;
    this.history = new HistoryAccess({
      ...options,
      configured: () => this.keys,
      statementsOf: (key) => this.statementsOf(key),
    });
  }

  /** Replaces the keys of CASK_ACCESS_KEYS. */
  renew(keys: readonly AccessKey[]): void {
    this.keys = keys;
  }

  /** The access key whose permissions apply to anonymous requests. */
  get anonymousKey(): AccessKey | null {
    return this.keys.find((key) => key.name === ANONYMOUS) ?? null;
  }

  /** True if no access keys are configured. */
  get isOpen(): boolean {
    return this.keys.length === 0;
  }

  /** Whether anonymous requests may read all objects. */
  get isPublic(): boolean {
    return this.isOpen || this.anonymousKey?.buckets === null;
  }

  /** Whether anonymous requests may read all blobs. */
  get areBlobsPublic(): boolean {
    return this.isPublic || this.anonymousKey?.only === "blobs";
  }

  get closedBecause(): string | null {
    if (!this.isOpen || !this.options.stored.hasAny) return this.options.closedBecause();
    return "the cluster has stored access keys, but this node has no CASK_ACCESS_KEYS: set it, or remove them with `cask key remove`";
  }

  /** Throws DONT_KNOW while this node cannot tell whether the access key exists. */
  keyOf(name: string): AccessKey | null {
    const { stored } = this.options;
    const key = this.keys.find((each) => each.name === name) ?? stored.named(name);
    if (key || name === ANONYMOUS || stored.isCertain) return key;
    throw uncertainKeys();
  }

  /** When an earlier access key of this name was removed, or 0. */
  removedMs(name: string): number {
    return this.options.stored.removedMs(name);
  }

  /**
   * Signs a login cookie or a share link. The signature is valid until the access key is removed or gets a new secret.
   */
  sign(key: AccessKey, text: string): string {
    return hmac(this.options.stored.signingKeysOf(key)[0], text);
  }

  verify(key: AccessKey, text: string, signature: string): boolean {
    return this.options.stored.signingKeysOf(key).some((each) => isEqualSecret(hmac(each, text), signature));
  }

  /** Returns a promise if the request must wait for the current bucket policy. It may reject with DONT_KNOW. */
  prepare(bucket: string): Promise<void> | undefined {
    return this.isOpen || bucket === "" ? undefined : this.options.buckets.refresh(bucket);
  }

  /**
   * Authorizes a request by its route. `route` is undefined for unknown paths, which may be spellings that only express
   * accepts.
   */
  checkRoute(req: IncomingMessage, route: Route | undefined): void {
    const isRead = req.method === "GET" || req.method === "HEAD";
    const need = (route && needOf(route, req)) ?? (isRead ? "inspect" : "write");
    this.options.browsers.check(req);
    // Routes for nodes and operators check the cluster secret themselves.
    if (need === "operate" && !this.keyFor(req) && !req.headers[HEADER.secret]) this.assertUnknown(req);
    if (need === "nothing" || need === "node" || need === "operate") return;
    const cacheBucket = () => this.cacheBucketOf(req);
    if (this.isOpen && !this.options.isAudited) this.assertServing();
    else this.admitWithCreation(req, questionOf(req, route, need, cacheBucket));
  }

  /** Like `admit`, with the credentials in the headers. Also throws CROSS_ORIGIN. */
  check(req: Head, asked: Asked): void {
    this.options.browsers.check(req);
    this.admitWithCreation(req, asked);
  }

  /** Outside the S3 API, a write creates its bucket. That needs no Allow of its own, but a Deny prevents it. */
  private admitWithCreation(req: Head, asked: Asked): void {
    const caller = this.callerOf(req);
    const { action, bucket } = asked;
    this.admit(req, caller, asked);
    if (!(caller.key?.policies || caller.key?.account) || !bucket || !action.startsWith("s3:Put")) return;
    const creation = { action: "s3:CreateBucket", bucket, unlessDenied: true } as const;
    if (!this.may(caller, creation) && !this.options.buckets.exists(bucket)) this.admit(req, caller, creation);
  }

  /** Authorizes every client request, on every port. Throws CLOSED, DONT_KNOW, UNAUTHORIZED or FORBIDDEN. */
  admit(req: Head, caller: Caller, asked: Asked): void {
    this.assertServing();
    const { isAllowed, statement } = this.decide(caller, asked);
    if (statement?.isUnknown) throw damagedPolicy();
    // Unknown credentials count as anonymous, but these may belong to an unreadable access key with a Deny.
    if (!caller.key && req.headers.authorization) this.options.stored.assertReadable();
    if (asked.unlessDenied && !statement?.denies) return;
    noteVerdict(
      req,
      { isAllowed, statement, caller, action: asked.action, bucket: asked.bucket, scope: asked.scope },
      asked.file !== undefined,
    );
    if (!isAllowed) {
      if (!caller.key) this.assertUnknown(req);
      throw refusalOf(req, caller, asked);
    }
    if (!caller.key || caller.key.name === ANONYMOUS) this.refuseRebinding(req, caller, asked);
    if (asked.file || this.knowsBucket(asked.bucket) || this.may(caller, { ...asked, without: "bucket" })) return;
    throw new CaskError("DONT_KNOW", "this node does not know yet whether the bucket is public");
  }

  private assertServing(): void {
    const { closedBecause } = this;
    if (closedBecause !== null) throw new CaskError("CLOSED", closedBecause);
  }

  /**
   * A foreign page whose host name resolves to this node sends its requests from the address of its visitor. So under a
   * name that only the wildcard of CASK_ALLOWED_HOSTS admits, a browser gets no more than it would from outside.
   */
  private refuseRebinding(req: Head, caller: Caller, asked: Asked): void {
    if (this.isOpen || !this.options.browsers.mayBeRebound(req.headers)) return;
    const outsider = { address: OUTSIDE_ADDRESS, headers: req.headers };
    if (!this.may(withConditions(caller, { client: outsider }), asked)) throw unknownHost(req.headers.host);
  }

  decide(caller: Caller, question: Question): Decision {
    return this.isOpen ? OPEN : evaluate(this.sourcesOf(caller, question), question, caller.conditionValues);
  }

  may(caller: Caller, asked: Asked): boolean {
    const { isAllowed, statement } = this.decide(caller, asked);
    return isAllowed || (asked.unlessDenied === true && !statement);
  }

  /** Whether bucket listings include this bucket, which they do if the caller may read anything in it. */
  isBucketVisible(caller: Caller, bucket: string): boolean {
    const may = (action: Action) => this.may(caller, { action, bucket, scope: ANY_PREFIX, without: "bucket" });
    return may("s3:ListBucket") || may("s3:GetObject");
  }

  /** Whether the caller may learn the number and size of the objects with a prefix, by being able to list them all. */
  mayCount(caller: Caller, bucket: string, prefix = ""): boolean {
    if (this.isOpen || isAdministrator(caller)) return true;
    return this.listFilter(caller, { action: "s3:ListBucket", bucket, without: "bucket" }).has(prefix);
  }

  /** Whether every anonymous client may read the object, over the protocol of this request. */
  isPublicObject(req: Head, object: Pick<Question, "bucket" | "scope" | "file">): boolean {
    return this.mayEverybody(req, { ...object, action: "s3:GetObject" });
  }

  /** Whether every anonymous client is allowed this, from any address, over the protocol of this request. */
  mayEverybody(req: Head, question: Question): boolean {
    if (this.isOpen) return true;
    return this.may({ key: this.anonymousKey, conditionValues: { isSecure: this.isSecure(req) } }, question);
  }

  /** False while this node may lack a change of the bucket's policy or ACL. */
  knowsBucket(bucket: string | null): boolean {
    return this.options.buckets.areKnown(bucket);
  }

  /** The object keys that the caller may list. Valid only for the prefix and delimiter in its condition values. */
  listFilter(caller: Caller, asked: Question): ListFilter {
    const question: Question = this.knowsBucket(asked.bucket)
      ? asked
      : { ...asked, without: asked.without ?? "bucket" };
    const isHidden = asked.without === "everybody" ? this.versionsHiddenFrom(caller) : undefined;
    if (this.may(caller, { ...question, isWhole: true })) return new ListFilter([""], [], isHidden);
    if (!this.may(caller, question)) return new ListFilter([]);
    const sources = this.sourcesOf(caller, question);
    const prefixesOf = (source: "key" | "bucket", isCounted: boolean) =>
      (isCounted ? sources[source] : NONE).flatMap((each) => {
        const alone =
          source === "key"
            ? { key: [each], anonymous: NONE, bucket: NONE }
            : { key: NONE, anonymous: NONE, bucket: [each, ...sources.bucket.filter(({ sparesKeys }) => sparesKeys)] };
        return each.prefix && evaluate(alone, question, caller.conditionValues).isAllowed ? each.prefix : [];
      });
    const byKey = this.may(caller, { ...question, without: "everybody" });
    return new ListFilter(prefixesOf("key", byKey), prefixesOf("bucket", question.without === undefined), isHidden);
  }

  /**
   * Whether the caller may undo a deletion or an overwrite. Only then does it see what that has ended: owners take a
   * deleted secret for gone, and may give out a key for reading afterwards.
   */
  mayUndo(caller: Caller, bucket: string, scope: Scope): boolean {
    return isAdministrator(caller) || this.may(caller, { action: "s3:PutObject", bucket, scope, ...NEVER_PUBLIC });
  }

  /** Returns a test for the versions that a listing of the history must leave out. The test throws DONT_KNOW. */
  versionsHiddenFrom(caller: Caller): (version: Version) => boolean {
    const isOfClosedBucket = this.history.hiddenFrom(caller);
    // Without versioning, a delete marker only records a deletion for the history.
    const hasEnded = (version: Version) =>
      version.state !== "live" || (isDeleteMarker(version) && version.details.isVersioned === undefined);
    return (version) =>
      isOfClosedBucket(version) || (hasEnded(version) && !this.mayUndo(caller, version.bucket, version.name));
  }

  /** The policies that apply to a request. A valid access key also has the permissions of `anonymous`. */
  sourcesOf({ key, session }: Omit<Caller, "conditionValues">, { action, bucket }: Question): Sources {
    const own = key?.name === ANONYMOUS ? null : key;
    const isExempt =
      CORRECTING.has(action) &&
      own?.right === "admin" &&
      !own.account?.policy &&
      (own.buckets?.includes(bucket ?? "") ?? true);
    return {
      key: this.statementsOf(own),
      session: session?.statements ?? this.limitOf(own),
      anonymous: this.statementsOf(key && this.anonymousKey),
      bucket: bucket && !isExempt ? this.options.buckets.statements(bucket) : NONE,
    };
  }

  /** A service account's own policy acts as a session policy. Such an account can't have sessions. */
  private limitOf(key: AccessKey | null): readonly Statement[] | undefined {
    if (key?.account?.policy === undefined) return undefined;
    const statements = this.compiled.get(key.account) ?? [
      ...compile(`of ${key.name}`, key.account.policy, key),
      LIST_BUCKETS,
    ];
    this.compiled.set(key.account, statements);
    return statements;
  }

  private statementsOf(key: AccessKey | null): readonly Statement[] {
    if (!key) return NONE;
    let statements = this.compiled.get(key);
    if (!statements) {
      statements = statementsOfPermissions(key, this.options.cacheSpaces);
      this.compiled.set(key, statements);
    }
    return key.policies
      ? statements.concat(...key.policies.map((name) => this.options.policies.statementsOf(name, key)))
      : statements;
  }

  callerOf(req: Head): Caller {
    return { key: this.keyFor(req), conditionValues: { isSecure: this.isSecure(req), client: this.clientOf(req) } };
  }

  clientOf(req: Head): RequestClient {
    return new RequestClient(req, this.options.proxies);
  }

  /**
   * The value of `aws:SecureTransport`. Any client can forge a proxy's header, so it counts only with CASK_TLS_PROXY.
   */
  isSecure(req: Head): boolean {
    return protocolOf(req, this.options.hasTlsProxy) === "https";
  }

  /**
   * Whether the request has the cluster secret, an access key that administers all buckets, or a session cookie
   * obtained with either. `secret` is the form field, if there is one.
   */
  isOperator(req: Head, secret: unknown): boolean {
    const { secrets, sessions } = this.options;
    if (secrets.acceptsOperator(req.headers[HEADER.secret]) || secrets.acceptsOperator(secret)) return true;
    const keys = [this.keyFor(req), typeof secret === "string" ? this.withSecret(secret) : null];
    return keys.some((key) => key !== null && administersAll(key)) || sessions.accepts(req);
  }

  /** Whether this secret may start a browser session. A stored access key may not: the session would outlive it. */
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

  /** Returns the access key that authenticates the request, or null. */
  keyFor({ headers }: Pick<IncomingMessage, "headers">): AccessKey | null {
    if (!headers.authorization) return this.anonymousKey;
    const given = credentialsIn(headers);
    return given && this.withSecret(given.secret, given.name);
  }

  /** Throws DONT_KNOW if the credentials may belong to a stored access key that this node cannot read yet. */
  private assertUnknown({ headers }: Head): void {
    const { stored } = this.options;
    const { name = "", secret = "" } = credentialsIn(headers) ?? {};
    const isOtherName = name !== "" && name !== ANONYMOUS && !this.keys.some((key) => key.name === name);
    if (!stored.isCertain && (isOtherName || STORED_SECRET.test(secret) || stored.hadSecret(secret)))
      throw uncertainKeys();
  }

  private withSecret(secret: string, name?: string): AccessKey | null {
    const key = this.configuredWith(secret);
    return key && (name ?? key.name) === key.name ? key : this.options.stored.withSecret(secret, name);
  }

  /** Compares all secrets, so that the time does not reveal which one was close. */
  private configuredWith(secret: string): AccessKey | null {
    const matches = this.keys.filter((key) => isEqualSecret(key.secret, secret) && key.name !== ANONYMOUS);
    return matches[0] ?? null;
  }
}

function hmac(key: string, text: string): string {
  return createHmac("sha256", key).update(text).digest("hex");
}

/** The text is the same for a Deny and a missing Allow, so that a client learns nothing about policies. */
function refusalOf(
  req: Head,
  { key, session }: Caller,
  { action, bucket, scope, isNew, isWhole }: Question,
): CaskError {
  const { right, on } = groupOf(action);
  const what = verbFor(right, isNew);
  let part = "";
  if (isWhole || on === "bucket") part = "all of ";
  else if (typeof scope === "string") part = "this part of ";
  const needed = `the right to ${what}${bucket === null ? "" : ` in ${key?.grants || key?.policies || session ? part : ""}${bucket}`}`;
  // A browser asks for other credentials only after 401.
  if (!key || key.name === ANONYMOUS || isLoggedInPage(req)) {
    return new CaskError("UNAUTHORIZED", `send an access key with ${needed}, as a bearer token or a password`);
  }
  const lack = key.only
    ? `may only ${key.right === "read" ? "read" : "read and write"} ${key.only}`
    : `does not have ${needed}`;
  return new CaskError("FORBIDDEN", `the access key ${session?.id ?? key.name} ${lack}`);
}

/** Parses basic authentication or a bearer token, which has no user name. Returns null for anything else. */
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

function verbFor(right: ReturnType<typeof groupOf>["right"], isNew: boolean | undefined): string {
  if (right === "configure") return "change settings";
  if (right === "admin") return "administer";
  return isNew ? "add" : right;
}
