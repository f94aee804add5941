import { hash } from "node:crypto";
import type { JWTPayload, JWTVerifyGetKey } from "jose";
import * as v from "valibot";
import { CaskError, messageOf } from "../../core/errors.ts";
import { text } from "../../core/json.ts";
import { MIB } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import { Pattern } from "../../model/iam/policy/pattern.ts";
import { type StoredKeys, uncertainKeys } from "../../model/iam/stored-keys.ts";
import { ATTACHED_MAX_COUNT, type StoredPolicies } from "../../model/iam/stored-policies.ts";

const FETCH_TIMEOUT_MS = 5_000;

/** A signing key that the issuer has withdrawn is accepted for at most this time. */
const KEYS_MAX_AGE_MS = 600_000;

/** Anyone can send tokens with unknown signing keys, so the issuer is asked at most once in this time. */
const FETCH_PAUSE_MS = 5_000;

/** Tolerated clock skew of the issuer. */
const EARLY_MAX_SECONDS = 60;
const SUBJECT_MAX_CHARS = 512;

const DISCOVERY = v.object({ issuer: v.pipe(text, v.nonEmpty()), jwks_uri: v.pipe(text, v.regex(/^https?:\/\//)) });
const KEY_SET = v.object({ keys: v.array(v.looseObject({})) });

export interface WebIdentitySettings {
  /** The URL of the issuer's discovery document. */
  readonly url: string;
  readonly audience: string;
  readonly claim: string;
  readonly rules: ReadonlyArray<{ readonly subject: string; readonly policy: string }>;
}

export interface WebIdentitiesOptions extends Services {
  readonly settings: WebIdentitySettings;
  /** Whether the `azp` claim may name the client (CASK_OPENID_ACCEPT_AZP). */
  readonly acceptsAzp?: boolean;
  readonly stored: Pick<StoredKeys, "isCertain">;
  readonly policies: Pick<StoredPolicies, "has" | "claimsOf">;
}

export interface Identity {
  readonly subject: string;
  readonly policies: readonly string[];
  readonly expiresMs: number;
  /** See `AccessKey.claims`. */
  readonly claims?: Readonly<Record<string, string>> | undefined;
}

interface Issuer {
  readonly name: string;
  readonly keys: JWTVerifyGetKey;
  readonly fetchedMs: number;
}

/** Verifies the tokens of one OIDC provider. URLs and signing keys embedded in a token are never used. */
export class WebIdentities {
  /** A digest of the OIDC settings, so that changing them invalidates all sessions. */
  readonly digest: string;
  private readonly options: WebIdentitiesOptions;
  private known: Issuer | undefined;
  private last: { readonly result: Promise<Issuer>; readonly atMs: number } | undefined;

  constructor(options: WebIdentitiesOptions) {
    this.options = options;
    this.digest = hash("sha256", JSON.stringify(options.settings), "base64url");
  }

  /** Rejects with UNAUTHORIZED for an invalid token, FORBIDDEN for one without a policy, or DONT_KNOW. */
  async verify(token: string): Promise<Identity> {
    const claims = await this.claimsOf(token).catch((error: unknown) => {
      throw error instanceof CaskError ? error : new CaskError("UNAUTHORIZED", messageOf(error), error);
    });
    const { sub: subject, exp = 0 } = claims;
    if (typeof subject !== "string" || subject === "" || subject.length > SUBJECT_MAX_CHARS) {
      throw new CaskError("UNAUTHORIZED", `sub: expected 1 to ${SUBJECT_MAX_CHARS} characters`);
    }
    if (1_000 * exp <= this.options.clock.wallMs()) throw new CaskError("UNAUTHORIZED", "the token has expired");
    const { settings, acceptsAzp } = this.options;
    if (![claims.aud, acceptsAzp && claims["azp"]].flat().includes(settings.audience))
      throw new CaskError("UNAUTHORIZED", 'unexpected "aud" claim value');
    const policies = this.policiesOf(subject, claims);
    const textOf = ([first]: unknown[]) => (["string", "number"].includes(typeof first) ? String(first) : "");
    const used = policies
      .flatMap((name) => this.options.policies.claimsOf(name))
      .map((name) => [name, textOf([claims[name]].flat())]);
    return { subject, policies, expiresMs: 1_000 * exp, ...(used.length > 0 && { claims: Object.fromEntries(used) }) };
  }

  private policiesOf(subject: string, claims: JWTPayload): string[] {
    const { settings, stored, policies, log } = this.options;
    if (!stored.isCertain) throw uncertainKeys();
    const named = [claims[settings.claim]].flat().flatMap((each) => (typeof each === "string" ? each.split(",") : []));
    // A claim such as `groups` also has values that are not policy names.
    const byClaim = named.map((name) => name.trim()).filter((name) => policies.has(name));
    const byRules = settings.rules
      .filter((rule) => Pattern.read(rule.subject).matches(subject))
      .map(({ policy }) => policy);
    const all = [...new Set([...byClaim, ...byRules])];
    if (all.length > 0 && all.length <= ATTACHED_MAX_COUNT && all.every((name) => policies.has(name))) return all;
    const needed = `1 to ${ATTACHED_MAX_COUNT} policies that exist`;
    log.warn(
      { subject, policies: all },
      `refused a web identity: CASK_OPENID_CLAIM or CASK_OPENID_RULES must name ${needed}`,
    );
    throw new CaskError("FORBIDDEN", `${subject} needs ${needed}`);
  }

  private async claimsOf(token: string): Promise<JWTPayload> {
    const { jwtVerify, errors } = await import("jose");
    const { clock } = this.options;
    const verify = async ({ name: issuer, keys }: Issuer) => {
      const time = { currentDate: new Date(clock.wallMs()), clockTolerance: EARLY_MAX_SECONDS };
      const required = {
        issuer,
        algorithms: ["RS256", "ES256"],
        requiredClaims: ["sub", "exp"],
      };
      return (await jwtVerify(token, keys, { ...required, ...time })).payload;
    };
    if (!this.known || clock.nowMs() > this.known.fetchedMs + KEYS_MAX_AGE_MS) {
      const issuer = await this.fetchRarely();
      this.last = undefined; // the first new key works at once
      return verify(issuer);
    }
    return verify(this.known).catch(async (error: unknown) => {
      if (error instanceof errors.JWKSNoMatchingKey) return verify(await this.fetchRarely());
      throw error;
    });
  }

  private fetchRarely(): Promise<Issuer> {
    const atMs = this.options.clock.nowMs();
    if (!this.last || atMs >= this.last.atMs + FETCH_PAUSE_MS) this.last = { result: this.fetchIssuer(), atMs };
    return this.last.result;
  }

  private async fetchIssuer(): Promise<Issuer> {
    const {
      settings: { url },
      clock,
      log,
    } = this.options;
    const { createLocalJWKSet } = await import("jose");
    try {
      const { issuer: name, jwks_uri: ofKeys } = v.parse(DISCOVERY, await fetchJson(url));
      if (url.startsWith("https:") && !ofKeys.startsWith("https:")) throw new Error("its jwks_uri does not use TLS");
      this.known = {
        name,
        keys: createLocalJWKSet(v.parse(KEY_SET, await fetchJson(ofKeys))),
        fetchedMs: clock.nowMs(),
      };
      return this.known;
    } catch (error) {
      log.warn(
        { err: error },
        `could not fetch the keys of CASK_OPENID_URL: ${messageOf((error as Error).cause ?? error)}`,
      );
      throw new CaskError("DONT_KNOW", "this node could not fetch the keys of the issuer: see its log");
    }
  }
}

async function fetchJson(url: string): Promise<unknown> {
  const { request } = await import("undici"); // `fetch` refuses some ports, such as 10080
  const headers = { accept: "application/json", "user-agent": "cask" };
  const response = await request(url, { headers, signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of response.body) {
    sizeBytes += chunk.length;
    if (sizeBytes > MIB) throw new Error(`${url} sends more than ${MIB} bytes`);
    chunks.push(chunk);
  }
  if (response.statusCode >= 300) throw new Error(`${url} answers ${response.statusCode}`);
  return JSON.parse(Buffer.concat(chunks).toString());
}
