/**
 * The certificate authorities that all outgoing connections trust: those of Node.js, of the system, and of CASK_SSL_CA.
 */

import { isDeepStrictEqual } from "node:util";
import { authoritiesIn } from "./authorities.ts";

/** Matches a setting or an argument that can lead to a TLS connection. */
const LEADS_TO_TLS = /\b(https|s3|postgres(ql)?):\/\/|^s3$/i;

/** What was trusted before `trustEverywhere`, so that a reload can remove an authority. */
let usual: readonly string[] | undefined;
let applied: readonly string[] | undefined;

/** `place`: CASK_SSL_CA. Throws as `authoritiesIn` does. */
export function trustedAuthorities(place: string | undefined): string[] {
  const tls = process.getBuiltinModule("node:tls");
  usual ??= distinct([...tls.getCACertificates("default"), ...tls.getCACertificates("system")]);
  return [...usual, ...(place === undefined ? [] : authoritiesIn(place))];
}

/** Most authorities are in both stores, with other line breaks. */
function distinct(certificates: readonly string[]): string[] {
  return [...new Map(certificates.map((pem) => [pem.replaceAll(/\s/g, ""), pem])).values()];
}

/**
 * Makes these authorities the default of this process, so that no client, not even one inside a library, needs an
 * option. Connections to nodes and webhooks also get the list, because a node inside another program must leave that
 * program's default alone.
 */
export function trustEverywhere(authorities: readonly string[]): void {
  if (isDeepStrictEqual(authorities, applied)) return;
  process.getBuiltinModule("node:tls").setDefaultCACertificates(authorities);
  applied = authorities;
}

/**
 * Must be called when a process starts. Reading all authorities takes time and memory, so it needs a reason among
 * `settings`.
 */
export function establishTrust(place: string | undefined, settings: Iterable<string | undefined>): void {
  const mayUseTls = place !== undefined || [...settings].some((text = "") => LEADS_TO_TLS.test(text.trim()));
  if (mayUseTls) trustEverywhere(trustedAuthorities(place));
}

/** The values of the variables that can name a server. */
export function serversIn(env: Readonly<Record<string, string | undefined>>): (string | undefined)[] {
  return Object.keys(env).flatMap((name) => (/^(CASK|AWS)_/.test(name) ? [env[name]] : []));
}
