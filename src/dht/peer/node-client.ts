import type { Pool } from "undici";
import { type Clock, IdleTimeout, SystemClock } from "../../core/async/clock.ts";
import { CaskError, messageOf, systemCode } from "../../core/errors.ts";
import { MIB, PEER_ASK_TIMEOUT_MS, PEER_CONNECT_TIMEOUT_MS } from "../../core/limits.ts";
import { late } from "../../core/runtime/late.ts";
import { type DriveSockets, preferringDriveSockets } from "./drive-sockets.ts";
import { requiringProof, Unproven } from "./proof.ts";
import {
  errorIn,
  fieldsOf,
  HEADER,
  type NodeInfo,
  PATH,
  parseJsonObject,
  parseNodeInfo,
  unlessMalformed,
} from "./protocol.ts";
import { trustingConnector } from "./trusting-connector.ts";
import { wholeAnswer } from "./whole-response.ts";

const undici = late<typeof import("undici")>("undici");

/** The response to a heartbeat, which lists all members, and may have a placement table. */
export const HEARTBEAT_ANSWER_MAX_BYTES = MIB;

/**
 * `IdleTimeout` replaces the timeouts of undici. A pool that may use HTTP/2 holds all requests back until its first
 * connection has shown the protocol.
 */
export const POOL_OPTIONS = { headersTimeout: 0, bodyTimeout: 0, allowH2: false } as const;

/** Another process uses this node's UUID. `nodeInfo`: that process, if known. */
export class UuidConflict extends Error {
  readonly nodeInfo: NodeInfo | null;

  constructor(message: string, nodeInfo: NodeInfo | null) {
    super(message);
    this.nodeInfo = nodeInfo;
  }
}

export interface NodeClientOptions {
  readonly nodeSecret: () => string;
  readonly authorities: readonly string[] | undefined;
  readonly driveSockets?: DriveSockets | undefined;
  readonly clock?: Clock;
}

/** Requests to a base URL whose node is not known yet. */
export class NodeClient {
  /** By base URL. */
  private readonly pools = new Map<string, Pool>();
  private isClosed = false;
  private readonly authorities: readonly string[] | undefined;
  private readonly driveSockets: DriveSockets | undefined;
  private readonly nodeSecret: () => string;
  private readonly clock: Clock;

  constructor(options: NodeClientOptions) {
    this.driveSockets = options.driveSockets;
    this.nodeSecret = options.nodeSecret;
    this.clock = options.clock ?? new SystemClock();
    this.authorities = options.authorities;
  }

  /** Rejects with PEER_FAILED, FORBIDDEN or a UuidConflict. */
  async exchange(baseUrl: string, own: NodeInfo, signal?: AbortSignal): Promise<NodeInfo> {
    const { status, text } = await this.post(baseUrl, PATH.heartbeat, own, signal);
    if (status === 403) throw otherSecret(baseUrl);
    const conflict = status === 409 ? conflictIn(text, own.uuid) : null;
    if (conflict) throw conflict;
    const { code, message } = errorIn(status === 409 ? text : "");
    if (code === "OTHER_CLUSTER") throw new CaskError(code, message);
    if (status !== 200) throw notANode(baseUrl, `answered ${status}`);
    try {
      return parseNodeInfo(parseJsonObject(text));
    } catch (error) {
      throw notANode(baseUrl, messageOf(error), error);
    }
  }

  /** Removes a member there, without forwarding. Rejects with PEER_FAILED and the reason. */
  async forget(baseUrl: string, uuid: string, signal?: AbortSignal): Promise<void> {
    const { status, text } = await this.post(baseUrl, PATH.forget, { uuid, forwarded: true }, signal);
    if (status !== 200) throw new CaskError("PEER_FAILED", `answered ${status}: ${errorIn(text).message}`);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await Promise.all([...this.pools.values()].map((pool) => pool.destroy()));
  }

  /** The timeout covers the whole exchange, so that slow bytes do not extend it. */
  async post(baseUrl: string, path: string, body: object, signal: AbortSignal | undefined) {
    const late = () => new CaskError("PEER_FAILED", `${baseUrl} did not respond within ${PEER_ASK_TIMEOUT_MS} ms`);
    using deadline = new IdleTimeout(this.clock, PEER_ASK_TIMEOUT_MS, late, signal);
    const { origin, pathname, search } = new URL(baseUrl + path);
    const headers = {
      "content-type": "application/json",
      accept: "application/json",
      [HEADER.secret]: this.nodeSecret(),
    };
    const request = { origin, path: pathname + search, method: "POST", headers, body: JSON.stringify(body) } as const;
    try {
      if (this.isClosed) throw new Error("the client is destroyed");
      const answer = await wholeAnswer(this.poolOf(baseUrl), request, {
        signal: deadline.signal,
        onProgress: () => undefined,
        maxBytes: HEARTBEAT_ANSWER_MAX_BYTES,
        tooLong: () => new CaskError("PEER_FAILED", `${baseUrl}: the response is too long`),
      });
      return { status: answer.statusCode, text: answer.body.toString("utf8") };
    } catch (error) {
      if (error instanceof CaskError) throw error;
      if (error instanceof Unproven && error.kind === "otherSecret") throw otherSecret(baseUrl);
      if (deadline.signal.aborted && !signal?.aborted) throw late();
      throw new CaskError("PEER_FAILED", `cannot reach ${baseUrl}: ${messageOf(error)}${tlsAdvice(error)}`, error);
    }
  }

  private poolOf(baseUrl: string): Pool {
    const known = this.pools.get(baseUrl);
    if (known) return known;
    const usual = trustingConnector({ authorities: this.authorities, timeoutMs: PEER_CONNECT_TIMEOUT_MS });
    const challenger = { nodeSecret: this.nodeSecret, baseUrl, clock: this.clock };
    const connect = requiringProof(preferringDriveSockets(this.driveSockets, usual), challenger);
    const pool = new (undici().Pool)(new URL(baseUrl).origin, { ...POOL_OPTIONS, connections: 4, connect });
    this.pools.set(baseUrl, pool);
    return pool;
  }
}

function otherSecret(baseUrl: string): CaskError {
  const advice = "CASK_CLUSTER_SECRET must be the same on all nodes";
  return new CaskError("FORBIDDEN", `${baseUrl} rejects the cluster secret: ${advice}`);
}

/** Returns null if the 409 is not from a cask node: it must not end this process. */
function conflictIn(text: string, ownUuid: string): UuidConflict | null {
  const { code, message } = errorIn(text);
  if (code !== "UUID_IN_USE") return null;
  const nodeInfo = unlessMalformed(() => parseNodeInfo(fieldsOf(parseJsonObject(text)["holder"])));
  return new UuidConflict(message, nodeInfo?.uuid === ownUuid ? nodeInfo : null);
}

function notANode(baseUrl: string, what: string, cause?: unknown): CaskError {
  return new CaskError("PEER_FAILED", `${baseUrl} sent an unexpected response (${what}): is it a cask node?`, cause);
}

const UNKNOWN_AUTHORITY = "; its certificate was issued by an unknown authority: set CASK_SSL_CA";
const ADVICE: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "; renew the certificate there (CASK_SSL_CERT)",
  CERT_NOT_YET_VALID: "; check the clocks of both machines",
  ERR_TLS_CERT_ALTNAME_INVALID: "; its certificate must contain the host name of its CASK_BASE_URL",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNKNOWN_AUTHORITY,
  SELF_SIGNED_CERT_IN_CHAIN: UNKNOWN_AUTHORITY,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNKNOWN_AUTHORITY,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNKNOWN_AUTHORITY,
};

/** Advice for a rejected certificate, to be appended to the message, or "". */
export function tlsAdvice(error: unknown): string {
  return ADVICE[systemCode(error) ?? ""] ?? "";
}
