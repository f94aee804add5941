import { hash } from "node:crypto";
import { LRUCache } from "lru-cache";
import * as v from "valibot";
import type { AccessKey } from "../../core/access-key.ts";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { integer, type Parsed, text } from "../../core/json.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import type { Random } from "../../core/random.ts";
import { denyAll, readPolicy } from "../../model/iam/policy/document.ts";
import type { Seals } from "../../model/iam/seal.ts";
import { type StoredKeys, uncertainKeys } from "../../model/iam/stored-keys.ts";
import type { Access } from "./access.ts";
import type { Caller, Session } from "./caller.ts";
import type { Identity } from "./web-identity.ts";

const CONTEXT = "session token 1";
const SOURCE = "the session policy";

/** Amazon's size limit for a session policy. */
const POLICY_MAX_CHARS = 2_048;
/** A session token must fit into the headers of a request. */
const TOKEN_MAX_CHARS = 6_000;
/** An opened token with the statements of its policy, for each character of the token. */
const OPENED_FACTOR = 10;

/** The first line of a decrypted token. The session policy follows. */
const CLAIMS = v.strictObject({
  id: text,
  secret: text,
  endsMs: integer,
  /** The name of the parent access key, or the OIDC subject. */
  name: text,
  /** A digest of the parent's id and secret, or of the OIDC settings and the policy ids. */
  origin: text,
  /** The policy names of a web identity. Other sessions have none. */
  policies: v.optional(v.array(text)),
  jwt: v.optional(v.record(text, text)),
});

interface Opened {
  readonly claims: Parsed<typeof CLAIMS>;
  readonly session: Session;
  readonly seals: Seals;
  /** A synthetic access key that represents a web identity. */
  readonly key: AccessKey | undefined;
}

export interface Credentials {
  readonly id: string;
  readonly secret: string;
  readonly token: string;
  readonly endsMs: number;
}

export interface TemporaryOptions {
  readonly access: Pick<Access, "keyOf">;
  readonly stored: Pick<StoredKeys, "seals" | "idOf" | "policyIdOf" | "isCertain">;
  /** `WebIdentities.digest`, if OIDC is configured. */
  readonly webDigest: string | undefined;
  readonly clock: Pick<Clock, "wallMs">;
  readonly random: Pick<Random, "hex">;
}

/** Issues and verifies STS session tokens. They are stateless: each is encrypted with the cluster secret. */
export class TemporaryCredentials {
  private readonly options: TemporaryOptions;
  private opened: LRUCache<string, Opened> | undefined;

  constructor(options: TemporaryOptions) {
    this.options = options;
  }

  /** Throws BAD_REQUEST for an invalid policy, TOO_LARGE, or NOT_BUILT without a cluster secret. */
  issue(parent: AccessKey | Identity, wantedEndMs: number, policy: string | undefined): Credentials {
    const { stored, random } = this.options;
    const [seal] = stored.seals.all;
    if (!seal) throw new CaskError("NOT_BUILT", "temporary credentials need CASK_CLUSTER_SECRET");
    if ((policy?.length ?? 0) > POLICY_MAX_CHARS)
      throw new CaskError("TOO_LARGE", `a session policy has at most ${POLICY_MAX_CHARS} characters`);
    if (policy !== undefined) readPolicy(policy, SOURCE);
    const isKey = "secret" in parent;
    const endsMs = Math.floor(Math.min(wantedEndMs, (isKey && parent.endsMs) || wantedEndMs));
    const own = { id: `ASIA${random.hex(8).toUpperCase()}`, secret: random.hex(20), endsMs };
    const from = isKey
      ? { name: parent.name, origin: this.originOf(parent) }
      : {
          name: parent.subject,
          origin: this.webOriginOf(parent.policies),
          policies: parent.policies,
          jwt: parent.claims,
        };
    const sealed = seal.encrypt(`${JSON.stringify({ ...own, ...from })}\n${policy ?? ""}`, CONTEXT, random);
    if (sealed.length > TOKEN_MAX_CHARS) throw new CaskError("TOO_LARGE", "the policies are too large for a token");
    return { ...own, token: Buffer.from(sealed, "base64").toString("base64url") };
  }

  /** Looks up the parent access key each time, so revoked permissions also leave its sessions. Throws DONT_KNOW. */
  find(token: string): { key: AccessKey; session: Session; secret: string } | "invalid" | "expired" | "revoked" {
    const { access, stored, clock, webDigest } = this.options;
    const opened = this.open(token);
    if (!opened) return "invalid";
    const { claims, session } = opened;
    if (claims.endsMs <= clock.wallMs()) return "expired";
    if (opened.key && !stored.isCertain) throw uncertainKeys();
    const key = opened.key ?? access.keyOf(claims.name);
    if (!key) return "revoked";
    const { origin, policies, secret } = claims;
    if (origin === (policies ? this.webOriginOf(policies) : this.originOf(key))) return { key, session, secret };
    const hasLostPolicy = policies && webDigest && origin.startsWith(webDigest);
    return hasLostPolicy
      ? { key, session: { ...session, statements: [denyAll("a removed policy")] }, secret }
      : "revoked";
  }

  /** Refreshes a caller's permissions during a long response. Null if its credentials are gone. Throws DONT_KNOW. */
  refreshCaller({ key, session, conditionValues }: Caller): Caller | null {
    if (session) {
      const found = this.find(session.token);
      return typeof found === "string" ? null : { key: found.key, session, conditionValues };
    }
    const now = key && this.options.access.keyOf(key.name);
    return now?.secret === key?.secret ? { key: now, conditionValues } : null;
  }

  private originOf({ name, secret }: AccessKey): string {
    return hash("sha256", `${this.options.stored.idOf(name) ?? ""} ${secret}`, "base64url");
  }

  /** A removed policy ends its sessions for good, even if a built-in or a new policy takes its name. */
  private webOriginOf(policies: readonly string[]): string | undefined {
    const { webDigest, stored } = this.options;
    return webDigest && webDigest + policies.map((name) => stored.policyIdOf(name)).join("");
  }

  private open(token: string): Opened | null {
    const { seals } = this.options.stored;
    this.opened ??= new LRUCache({
      maxSize: memorySizes().recordCacheBytes,
      sizeCalculation: (_opened, sealed) => OPENED_FACTOR * sealed.length,
    });
    const known = this.opened.get(token);
    if (known?.seals === seals) return known;
    if (Buffer.from(token, "base64url").toString("base64url") !== token) return null; // each token has one spelling
    const plain = seals.all.map((seal) => seal.decrypt(token, CONTEXT)).find((each) => each !== null);
    if (plain === undefined) return null;
    const at = plain.indexOf("\n");
    const claims = v.parse(CLAIMS, JSON.parse(plain.slice(0, at)));
    const policy = plain.slice(at + 1);
    const { id, name, policies } = claims;
    const session = { id, token, statements: policy === "" ? undefined : readPolicy(policy, SOURCE) };
    // The colon prevents a collision: no real access key has one in its name.
    const key: AccessKey | undefined = policies && {
      name: `web:${name}`,
      secret: claims.secret,
      right: "read",
      buckets: [],
      policies,
      claims: { sub: name, ...claims.jwt },
    };
    this.opened.set(token, { claims, session, seals, key });
    return { claims, session, seals, key };
  }
}
