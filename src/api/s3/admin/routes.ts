import { hash } from "node:crypto";
import type { ServerResponse } from "node:http";
import { administersAll } from "../../../core/access-key.ts";
import { CaskError } from "../../../core/errors.ts";
import { SMALL_BODY_MAX_BYTES } from "../../../core/limits.ts";
import { decodeDocument } from "../../../core/text.ts";
import { NoSuchAccessKey } from "../../../model/iam/stored-keys.ts";
import { NoSuchPolicy } from "../../../model/iam/stored-policies.ts";
import { readDocument } from "../../http/transfer/read-body.ts";
import { closeAfter, sendDocument, sendJson } from "../../http/transfer/responses.ts";
import { openEnvelope, sealEnvelope } from "../../schemas/envelope.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import type { S3Context } from "../../serving/context.ts";
import { senderOf } from "../auth/authenticate.ts";
import { CONTENT_HASH } from "../auth/canonical-request.ts";
import { asS3Error, S3Error } from "../errors.ts";
import type { S3Request } from "../request.ts";
import { COMMANDS } from "./commands.ts";
import { mayManageOwnAccounts } from "./service-accounts.ts";

const PATH = /^admin\/v[34]\//;

/** All that madmin, the library of `mc admin`, sends to: also the KMS, and versions that cask does not speak. */
const ANY_ADMIN_PATH = /^(admin|kms)\/v\d+\//;

/** MinIO's code for a user or a policy that does not exist. Its clients expect that with a 404. */
function codeOfMissing(error: unknown): string | undefined {
  if (error instanceof NoSuchAccessKey) return "XMinioAdminNoSuchUser";
  return error instanceof NoSuchPolicy ? "XMinioAdminNoSuchPolicy" : undefined;
}

/** Admin paths take precedence over a bucket named `minio`, or `mc admin user disable` would store an object. */
export function asksForAdmin({ objects }: S3Context, request: S3Request): boolean {
  if (request.bucket !== "minio" || request.isInHost || !ANY_ADMIN_PATH.test(request.key)) return false;
  const isFromMadmin = request.headers["user-agent"]?.includes(" madmin-go/") === true;
  return nameOf(request) in COMMANDS || isFromMadmin || !objects.buckets.isKnown(request.bucket);
}

function nameOf({ method, key }: S3Request): string {
  return `${method} ${key.replace(PATH, "")}`;
}

/** Answers `mc admin`. */
export async function answerAdmin(context: S3Context, request: S3Request, response: ServerResponse): Promise<void> {
  try {
    const body = await carryOut(context, request);
    sendDocument(response, COMMANDS[nameOf(request)]?.status ?? 200, { "content-type": "application/json" }, body);
  } catch (error) {
    const { status, code, message, advice } = asS3Error(error);
    if (status === 500) throw error;
    const missing = codeOfMissing(error);
    if (!request.http.complete) closeAfter(request.http, response, context.clock);
    sendJson(response, missing ? 404 : status, {
      Code: missing ?? code,
      Message: status === 403 ? message : advice || message,
    });
  }
}

async function carryOut(context: S3Context, request: S3Request): Promise<string | Buffer> {
  const { http, query } = request;
  const { key, session, signature } = senderOf(context, request);
  // SigV2 does not sign the query parameters, and a presigned URL does not sign the body.
  if (!key?.secret || session || !signature?.chunks || query.has("X-Amz-Signature")) {
    throw new CaskError("FORBIDDEN", "sign this request in its headers, with a key that administers all buckets");
  }
  const name = nameOf(request);
  const command = COMMANDS[name];
  const isForThisUser =
    command?.isForUsers === true && !administersAll(key) && (await mayManageOwnAccounts(context, key));
  const unlessDenied = isForThisUser || command?.isForAllKeys === true;
  context.access.admit(
    http,
    { key, conditionValues: {} },
    { action: "cask:Administer", bucket: null, without: "everybody", unlessDenied },
  );
  noteForAudit(http, { subject: query.get("accessKey") ?? query.get("userOrGroup") ?? query.get("name") });
  if (!command)
    throw new CaskError(
      "NOT_BUILT",
      `cask does not support ${name.slice(0, 100)} of mc admin, only users, service accounts, policies, quotas, usage and info`,
    );
  const bytes = await readDocument(http, SMALL_BODY_MAX_BYTES, context);
  if (bytes.length > 0 && request.headers[CONTENT_HASH] !== hash("sha256", bytes))
    throw new S3Error(400, "XAmzContentSHA256Mismatch");
  const body = command.isEncrypted && bytes.length > 0 ? await openEnvelope(bytes, key.secret) : decodeDocument(bytes);
  const given = (wanted: string) =>
    request.parameters.flatMap(([each, value]) => (each === wanted ? value : [])).join();
  const result = await command.run(context, given, body, key, http);
  if (request.method !== "GET")
    context.log.warn(
      { of: query.get("accessKey") ?? query.get("name") },
      `${key.name} made a change through mc admin: ${name}`,
    );
  if (result === undefined) return "";
  return command.isEncrypted
    ? sealEnvelope(JSON.stringify(result), key.secret, context.random)
    : JSON.stringify(result);
}
