/** AssumeRole and AssumeRoleWithWebIdentity of Amazon's Security Token Service. */

import { hash } from "node:crypto";
import type { ServerResponse } from "node:http";
import { type AccessKey, ANONYMOUS } from "../../../core/access-key.ts";
import { CaskError, type ErrorCode } from "../../../core/errors.ts";
import { KIB } from "../../../core/limits.ts";
import { decodeDocument, parseForm } from "../../../core/text.ts";
import type { Identity } from "../../access/web-identity.ts";
import { readDocument } from "../../http/transfer/read-body.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import type { S3Context } from "../../serving/context.ts";
import { senderOf } from "../auth/authenticate.ts";
import { CONTENT_HASH } from "../auth/canonical-request.ts";
import { asS3Error, S3Error } from "../errors.ts";
import type { S3Request } from "../request.ts";
import { children, type XmlElements } from "../xml.ts";

const BODY_MAX_BYTES = 64 * KIB;
const USUAL_SECONDS = 3_600;
const MAX_SECONDS = 43_200;

/** MinIO grants up to a year. Such a request gets `MAX_SECONDS`, which the client learns from `Expiration`. */
const REQUESTED_MAX_SECONDS = 365 * 86_400;

/** These parameters cannot be ignored: each restricts a session, or proves something about its user. */
const UNSUPPORTED = /^(PolicyArns|SerialNumber|TokenCode|ProviderId|ProvidedContexts)\b/;

const OF_CODE: Partial<Record<ErrorCode, string>> = {
  BAD_REQUEST: "MalformedPolicyDocument",
  TOO_LARGE: "PackedPolicyTooLarge",
  UNAUTHORIZED: "InvalidIdentityToken",
};

export function asksForSts({ bucket, method, query, headers }: S3Request): boolean {
  if (bucket !== "") return false;
  return (
    query.has("Action") ||
    (method === "POST" && /^application\/x-www-form-urlencoded/i.test(headers["content-type"] ?? ""))
  );
}

export async function answerSts(context: S3Context, request: S3Request, response: ServerResponse): Promise<void> {
  const body = await readDocument(request.http, BODY_MAX_BYTES, context);
  const RequestId = String(response.getHeader("x-amz-request-id"));
  try {
    const fields = fieldsOf(request, body);
    const result = await assume(context, request, body, fields);
    const action = fields.get("Action");
    send(response, 200, `${action}Response`, { [`${action}Result`]: result, ResponseMetadata: { RequestId } });
  } catch (error) {
    const own = error instanceof CaskError && OF_CODE[error.code];
    const { status, code: Code, message: Message } = own ? new S3Error(400, own, error.message) : asS3Error(error);
    if (status === 500) throw error;
    send(response, status, "ErrorResponse", {
      Error: { Type: status < 500 ? "Sender" : "Receiver", Code, Message },
      RequestId,
    });
  }
}

function fieldsOf({ parameters }: S3Request, body: Buffer): Map<string, string> {
  const fields = new Map<string, string>();
  for (const [name, value] of [...parameters, ...parseForm(decodeDocument(body))]) {
    if (UNSUPPORTED.test(name) && value !== "") throw invalid(`cask does not support ${name.slice(0, 100)}`);
    if ((fields.get(name) ?? value) !== value) throw invalid(`${name.slice(0, 100)} has two values`);
    fields.set(name, value);
  }
  return fields;
}

async function assume(
  context: S3Context,
  request: S3Request,
  body: Buffer,
  fields: Map<string, string>,
): Promise<XmlElements> {
  const action = fields.get("Action") ?? "";
  if (action !== "AssumeRole" && action !== "AssumeRoleWithWebIdentity") {
    throw new S3Error(400, "InvalidAction", `cask does not support the action "${action.slice(0, 100)}"`);
  }
  if (context.access.isOpen)
    throw new S3Error(400, "InvalidAction", `${action} can limit nothing without CASK_ACCESS_KEYS`);
  const seconds = secondsIn(fields.get("DurationSeconds"));
  const parent = action === "AssumeRole" ? signerOf(context, request, body) : await identityOf(context, fields);
  const identity = "subject" in parent ? parent : undefined;
  const nowMs = context.clock.wallMs();
  const usualEndMs = identity
    ? Math.min(identity.expiresMs, nowMs + 1_000 * MAX_SECONDS)
    : nowMs + 1_000 * USUAL_SECONDS;
  const { id, secret, token, endsMs } = context.temporary.issue(
    parent,
    seconds ? nowMs + 1_000 * seconds : usualEndMs,
    fields.get("Policy"),
  );
  noteForAudit(request.http, { operation: action, subject: [id, identity?.subject ?? []].flat().join(" for ") });
  const Expiration = new Date(endsMs).toISOString().replace(/\.\d+/, "");
  return {
    Credentials: { AccessKeyId: id, SecretAccessKey: secret, SessionToken: token, Expiration },
    AssumedRoleUser: { Arn: `arn:aws:sts::000000000000:assumed-role/cask/${id}`, AssumedRoleId: id },
    SubjectFromWebIdentityToken: identity?.subject,
  };
}

/**
 * The signature must cover the body, whatever its headers say. Otherwise a captured request would work with another
 * policy.
 */
function signerOf(context: S3Context, request: S3Request, body: Buffer): AccessKey {
  if (!request.http.headers.authorization?.startsWith("AWS4-") || request.query.has("Signature")) {
    throw new S3Error(403, "AccessDenied", "AssumeRole needs Signature Version 4 in the Authorization header");
  }
  const headers = { ...request.headers, [CONTENT_HASH]: hash("sha256", body) };
  const { key, session } = senderOf(context, { ...request, headers }, "sts");
  if (key && key.name !== ANONYMOUS && !session && !key.account) return key;
  throw new S3Error(
    403,
    "AccessDenied",
    "AssumeRole needs an access key, not temporary credentials or a service account",
  );
}

function identityOf({ webIdentities }: S3Context, fields: Map<string, string>): Promise<Identity> {
  if (!webIdentities) throw new S3Error(400, "InvalidAction", "AssumeRoleWithWebIdentity needs CASK_OPENID_URL");
  return webIdentities.verify(fields.get("WebIdentityToken")?.trim() ?? "");
}

function secondsIn(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = Number(text);
  if (/^\d+$/.test(text) && seconds >= 1 && seconds <= REQUESTED_MAX_SECONDS) return Math.min(seconds, MAX_SECONDS);
  throw invalid(`DurationSeconds must be from 1 to ${REQUESTED_MAX_SECONDS}`);
}

function invalid(why: string): S3Error {
  return new S3Error(400, "InvalidParameterValue", why);
}

function send(response: ServerResponse, status: number, root: string, elements: XmlElements): void {
  const text = `<${root} xmlns="https://sts.amazonaws.com/doc/2011-06-15/">${children(elements)}</${root}>`;
  response
    .writeHead(status, {
      "content-type": "text/xml",
      "content-length": Buffer.byteLength(text),
      "cache-control": "no-store",
    })
    .end(text);
}
