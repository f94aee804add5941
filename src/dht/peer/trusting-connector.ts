/** Opens TLS connections that trust a list of certificate authorities, without parsing that list for each of them. */
import type { SecureContext } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { buildConnector } from "undici";
import { late } from "../../core/runtime/late.ts";

const undici = late<typeof import("undici")>("undici");

export interface TrustOptions {
  /** All trusted authorities, or undefined for the default ones. A reload changes the list in place. */
  readonly authorities: readonly string[] | undefined;
  /** The certificate with which this side identifies itself. */
  readonly clientCertificate?: { readonly cert: Buffer; readonly key: Buffer } | undefined;
  /** 0 means no limit. */
  readonly timeoutMs: number;
}

interface ParsedList {
  /** What the list held when it was parsed. */
  readonly authorities: readonly string[];
  readonly context: SecureContext;
}

/** By client certificate, or by list for all the connections that have none. */
const PARSED = new WeakMap<object, ParsedList>();

/**
 * Returns a connector for undici. It offers only HTTP/1.1, because the limits of the pools and the proof of the cluster
 * secret count on one request at a time for each connection.
 *
 * Given the option `ca`, Node.js parses every authority again for each connection. The list includes those of the
 * system, so that takes tens of milliseconds on the main thread and over a megabyte, and a burst of new connections
 * makes a node look dead to its peers. So all connections share one secure context, until the list changes. The
 * connector is replaced together with the context, because it keeps TLS sessions, and a resumed session is not checked
 * against the new list.
 */
export function trustingConnector(options: TrustOptions): buildConnector.connector {
  const { authorities, clientCertificate, timeoutMs } = options;
  let current: { readonly context: SecureContext | undefined; readonly connect: buildConnector.connector } | undefined;
  return (address, callback) => {
    const context =
      authorities && address.protocol === "https:" ? contextOf(authorities, clientCertificate) : undefined;
    if (!current || current.context !== context) {
      const tls = context ? { secureContext: context } : clientCertificate;
      current = { context, connect: undici().buildConnector({ ...tls, timeout: timeoutMs, allowH2: false }) };
    }
    return current.connect(address, callback);
  };
}

function contextOf(authorities: readonly string[], certificate: TrustOptions["clientCertificate"]): SecureContext {
  const owner = certificate ?? authorities;
  const parsed = PARSED.get(owner);
  if (parsed && isDeepStrictEqual(parsed.authorities, authorities)) return parsed.context;
  const context = process.getBuiltinModule("node:tls").createSecureContext({ ...certificate, ca: [...authorities] });
  PARSED.set(owner, { authorities: [...authorities], context });
  return context;
}
