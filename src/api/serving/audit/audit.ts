/** What the audit log says about a request. It takes no query, body or credentials, so it holds no secret. */

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Action } from "../../../model/iam/policy/actions.ts";
import { reasonOf, type Verdict, verdictOf } from "../../access/caller.ts";
import { needOf, pathOf, routeAt } from "../../schemas/routes.ts";
import type { PageContext, S3Context } from "../context.ts";
import type { AuditFile } from "./audit-file.ts";

/** Limits each text that a client controls. No valid object key is longer. */
const TEXT_MAX_CHARS = 1_024;

/** What a handler knows better than the request and its verdict. */
export interface AuditNote {
  readonly key?: string | undefined;
  /** The access key that the request claims, before its signature is verified. */
  readonly claimedKey?: string | undefined;
  readonly verdict?: Verdict | undefined;
  /** The action to log if the policy evaluator was not asked. */
  readonly action?: Action;
  /** The name of the S3 operation. */
  readonly operation?: string;
  readonly bucket?: string;
  readonly name?: string;
  readonly version?: string | undefined;
  /** The bucket and object key of a copy's source. */
  readonly source?: string | undefined;
  /** The access key, policy or node that an operator names. */
  readonly subject?: unknown;
  readonly error?: string;
}

/** One object of a request that concerns several. */
export interface AuditItem extends AuditNote {
  readonly status: number;
}

interface Trail {
  readonly note: AuditNote;
  readonly write: (item: Partial<AuditItem>) => void;
}

const trails = new WeakMap<object, Trail>();

export function isAudited(req: IncomingMessage): boolean {
  return trails.has(req);
}

/** Adds details to the request's audit line. Does nothing without CASK_AUDIT_LOG. */
export function noteForAudit(req: IncomingMessage, note: AuditNote): void {
  const trail = trails.get(req);
  if (trail) Object.assign(trail.note, note);
}

/** Writes a separate audit line for one object at once. */
export function auditItem(req: IncomingMessage, item: AuditItem): void {
  trails.get(req)?.write(item);
}

type Auditing = Pick<PageContext, "access" | "clock" | "cluster"> & Pick<S3Context, "random">;

/** Writes a line when a request has ended. Nodes send each other many, so of these only refusals count. */
export function audited(context: Auditing, file: AuditFile, port: string, handler: RequestListener): RequestListener {
  const { access, clock, random, cluster } = context;
  const life = random.hex(4);
  let count = 0;
  return (req, res) => {
    const begunMs = clock.nowMs();
    const note = {};
    const path = pathOf(req).replace(/^\w+:\/\/[^/]*/, "");
    const from = { address: req.socket.remoteAddress, forwarded_for: cut(req.headers["x-forwarded-for"]) };
    const fixed = { node: cluster.uuid, port, ...from, method: req.method, path: cut(path) };
    const route = port === "main" ? routeAt(path) : undefined;
    const isOfNodes = route && (needOf(route, req) === "node" || route.name === "heartbeat");
    const key = isOfNodes ? undefined : access.keyFor(req)?.name;
    const write = (item: Partial<AuditItem>) =>
      file.add({
        ...fixed,
        ...outcomeOf(req, res, { ...note, ...item }, key),
        ms: Math.round(clock.nowMs() - begunMs),
      });
    trails.set(req, { note, write });
    if (port !== "s3") res.setHeader("x-cask-request-id", life + (count++).toString(16).padStart(8, "0"));
    res.once("close", () => {
      if (!isOfNodes || [401, 403].includes(res.statusCode)) write({});
    });
    handler(req, res);
  };
}

function outcomeOf(req: IncomingMessage, res: ServerResponse, known: Partial<AuditItem>, keyOfHeaders?: string) {
  const verdict = known.verdict ?? verdictOf(req);
  const header = (name: string) => res.getHeader(`x-amz-${name}`) ?? res.getHeader(`x-cask-${name}`);
  return {
    request: header("request-id"),
    key: verdict?.caller.key?.name ?? known.key ?? keyOfHeaders ?? null,
    claimed_key: known.claimedKey,
    session: verdict?.caller.session?.id,
    operation: known.operation,
    action: verdict?.action ?? known.action ?? null,
    bucket: cut(known.bucket ?? verdict?.bucket),
    name: cut(known.name ?? verdict?.scope),
    version: cut(header("version-id") ?? known.version),
    source: known.source,
    subject: cut(known.subject),
    status: known.status ?? (res.headersSent ? res.statusCode : null),
    error: known.error ?? header("error"),
    interrupted: (known.status === undefined && !res.writableFinished) || undefined,
    reason: verdict && reasonOf(verdict),
  };
}

function cut(text: unknown): string | undefined {
  return typeof text === "string" && text !== "" ? text.slice(0, TEXT_MAX_CHARS).toWellFormed() : undefined;
}
