import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { withVersion } from "../../model/iam/policy/actions.ts";
import { PUBLIC_READS } from "../../model/iam/policy/bucket-policy.ts";
import type { ObjectVersion } from "../../model/metadata/object-version.ts";
import { noteWork, openAccount } from "../http/transfer/request-memory.ts";
import { closeAfter, logUnavailable, RETRY_AFTER_SECONDS } from "../http/transfer/responses.ts";
import { pathOf } from "../schemas/routes.ts";
import { TAKEN_OVER } from "../schemas/taken-over.ts";
import { noteForAudit } from "../serving/audit/audit.ts";
import type { S3Context } from "../serving/context.ts";
import { countUpload, measure } from "../serving/measure.ts";
import { checkEncryption } from "../serving/rules/encryption.ts";
import { answerAdmin, asksForAdmin } from "./admin/routes.ts";
import { answerSts, asksForSts } from "./admin/sts.ts";
import { ENCRYPTION, withDefaultKey } from "./attributes/encryption.ts";
import { auditRequest } from "./audit.ts";
import { admitRead } from "./auth/admit-read.ts";
import { senderOf } from "./auth/authenticate.ts";
import { checkAccess, checkNewObject, conditionValuesOf } from "./auth/check-access.ts";
import { redirectToConsole } from "./browser-redirect.ts";
import { answerPreflight, mayBeSigned, ruleFor, setCorsHeaders } from "./buckets/cors.ts";
import { checkAclHeaders } from "./buckets/public-access.ts";
import type { Operation, S3Exchange } from "./context.ts";
import { admitDeletions } from "./delete-objects.ts";
import { operationOf } from "./dispatch.ts";
import { asS3Error, S3Error, subjectOf } from "./errors.ts";
import { beginResponse } from "./header-spelling.ts";
import { adviceForEndpoint, disambiguate, isAmbiguous, parseWithKnownBuckets } from "./localhost.ts";
import { withEffectiveAcl, withObjectKey } from "./minio/compat.ts";
import { admitPrometheusToken } from "./minio/prometheus-token.ts";
import { isForm, postObject } from "./post-object.ts";
import { answerProbe, asksForMetrics } from "./probes.ts";
import { checkLength, parseRequest, type S3Request } from "./request.ts";
import { guardFromSharedCaches } from "./shared-caches.ts";
import { endKeptAlive, isKeptAlive, readsErrorAfterSuccess } from "./slow-answer.ts";
import { xmlOf } from "./xml.ts";

/** S3's limit for request headers. It applies here too, so that applications tested with cask also work there. */
const HEADERS_MAX_BYTES = 8_192;

/** Limits the distinct refusals that are logged, because clients control their text. */
const LOGGED_MAX_COUNT = 1_000;

/** The API of Amazon S3, as far as docs/s3-reference.md lists it. */
export function s3Handler(context: S3Context): RequestListener {
  const process = context.random.hex(4);
  const logRefusal = refusalLog(context);
  const senderUntilSigned = () => (context.access.isOpen ? "client" : "stranger");
  let count = 0;
  return (req, res) => {
    if (answerProbe(context, req, res)) return;
    measure(context, "s3", req, res);
    beginResponse(res, process + (count++).toString(16).padStart(8, "0"));
    openAccount(req, res, senderUntilSigned);
    const answering = answer(context, req, res);
    noteWork(req, answering);
    answering.catch((error: unknown) => {
      if (error instanceof S3Error && error.code === "NotImplemented") logRefusal(error.advice);
      sendS3Error(context, req, res, error);
    });
  };
}

/** Logs each reason once, because HEAD responses have no body and many clients hide error messages. */
function refusalLog({ log }: S3Context): (reason: string) => void {
  const logged = new Set<string>();
  return (whole) => {
    const reason = whole.slice(0, 300);
    if (logged.has(reason) || logged.size === LOGGED_MAX_COUNT) return;
    logged.add(reason);
    log.warn({}, `refused a request to the S3 API: ${reason}`);
  };
}

async function answer(context: S3Context, http: IncomingMessage, response: ServerResponse): Promise<void> {
  checkHeaders(http);
  const parsed = parseRequest(http, context);
  const request = withObjectKey(context, isAmbiguous(context, parsed) ? await disambiguate(context, parsed) : parsed);
  const isRead = request.method === "HEAD" || request.method === "GET";
  if (isRead) guardFromSharedCaches(context, request, response);
  if (asksForMetrics(context, request)) {
    return context.sendMetrics(http, response, {
      admit: () => admitPrometheusToken(context, http),
      furtherMetrics: () => context.minioMetrics(request.key),
    });
  }
  if (redirectToConsole(context, request, response)) return;
  // Errors need CORS headers too, or a page can't tell a refusal from a node that is down.
  const isSigned = mayBeSigned(request, http.headers.authorization !== undefined);
  const rule = ruleFor(context, {
    bucket: request.bucket,
    method: request.method,
    origin: http.headers.origin,
    isSigned,
  });
  if (rule) setCorsHeaders(response, rule, http.headers.origin as string);
  checkLength(request.key);
  if (request.bucket === "" && request.key !== "")
    throw new S3Error(400, "BadRequest", "the path begins with two slashes: remove one");
  // Errors need the region too: clients read it from the refusal of an unsigned request.
  if (isRead && request.bucket !== "" && request.key === "")
    response.setHeader("x-amz-bucket-region", context.s3Region);
  if (isRead && request.bucket === "") announceOrigin(context, response);
  if (request.method === "OPTIONS") {
    return answerPreflight({
      context,
      request,
      response,
      signature: null,
      key: null,
      conditionValues: {},
      action: "s3:GetBucketCORS",
    });
  }
  if (asksForSts(request)) return answerSts(context, request, response);
  if (asksForAdmin(context, request)) return answerAdmin(context, request, response);
  auditRequest(request);
  const preparing = isRead ? context.access.prepare(request.bucket) : prepareWrite(context, request.bucket);
  if (preparing) await (isUpload(request) ? countUpload(context, preparing, () => null) : preparing);
  if (isForm(request)) return countUpload(context, postObject(context, request, response));
  const { signature, key, session } = senderOf(context, request);
  const operation = operationOf(request);
  const action = withVersion(operation.action, request.query.get("versionId"));
  const answering = carryOut(
    {
      context,
      request: asCarriedOut(context, request, operation),
      response,
      signature,
      key,
      session,
      action,
      conditionValues: conditionValuesOf(context, request),
    },
    operation,
  );
  const { upload } = operation;
  return upload ? countUpload(context, answering, () => (upload === "bytes" ? "success" : null)) : answering;
}

/**
 * A write is shaped by its bucket's settings from the first step on, for example by the default encryption key. No peer
 * can carry it out in place of this node, so it waits for a backlog now rather than after it has read them.
 */
function prepareWrite({ access, objects: { metadataStatus } }: S3Context, bucket: string): Promise<void> | undefined {
  if (metadataStatus.provides("localSettings")) return access.prepare(bucket);
  return metadataStatus.awaitSettings().then(() => access.prepare(bucket));
}

/** Returns the request as it takes effect. Policy conditions still test the request as it was sent. */
function asCarriedOut(context: S3Context, request: S3Request, { name, headers }: Operation): S3Request {
  if (name === "CreateBucket") return withEffectiveAcl(context, request);
  return headers?.includes(ENCRYPTION) ? withDefaultKey(context, withEffectiveAcl(context, request)) : request;
}

/**
 * Tells the client whether the data came from MinIO. Refusals say so too, because `cask mc` needs it with any access
 * key.
 */
function announceOrigin({ objects }: S3Context, response: ServerResponse): void {
  const { isSet, isKnown } = objects.buckets.minioOrigin;
  if (isSet || !isKnown) response.setHeader(TAKEN_OVER, isSet ? "true" : "unknown");
}

function isUpload(request: S3Request): boolean {
  try {
    return isForm(request) || operationOf(request).upload !== undefined;
  } catch (_refusedAfterItsSignatureIsChecked) {
    return false;
  }
}

async function carryOut(exchange: S3Exchange, operation: Operation): Promise<void> {
  const { context, request, key } = exchange;
  const object = await admit(exchange, operation);
  if (operation.upload && !exchange.conditionValues.isContinued) checkNewObject(exchange);
  if (key) checkOwner(request, key.name);
  if (operation.upload) checkEncryption(request.headers[ENCRYPTION], context);
  if (operation.headers?.includes("x-amz-acl")) await checkAclHeaders(exchange);
  await operation.answer(object ? { ...exchange, publicObject: object } : exchange);
}

/** Authorizes the request. Resolves with an object version if the caller may read nothing else. */
function admit(exchange: S3Exchange, operation: Operation): Promise<ObjectVersion | undefined> | undefined {
  const { request, action } = exchange;
  const { bucket, key, query } = request;
  if (operation.name === "DeleteObjects") return void admitDeletions(exchange);
  if (PUBLIC_READS.has(operation.action))
    return admitRead(exchange, { action: operation.action, bucket, name: key, versionId: query.get("versionId") });
  const isNew = operation.upload !== undefined || action === "s3:CreateBucket";
  return void checkAccess(exchange, { action, bucket: bucket || null, scope: key || undefined, isNew });
}

function checkHeaders({ rawHeaders }: IncomingMessage): void {
  const size = rawHeaders.reduce((sum, text) => sum + text.length, 0);
  if (size <= HEADERS_MAX_BYTES) return;
  throw new S3Error(400, "RequestHeaderSectionTooLarge", `the headers have more than ${HEADERS_MAX_BYTES} bytes`);
}

/** Checks the expected bucket owner, with which clients guard against somebody else's bucket of the same name. */
function checkOwner({ headers }: S3Request, owner: string): void {
  const names = ["x-amz-expected-bucket-owner", "x-amz-source-expected-bucket-owner"];
  const other = names.find((name) => headers[name] !== undefined && headers[name] !== owner);
  if (other !== undefined) throw new S3Error(403, "AccessDenied", `${other} is not the name of the access key`);
}

export function sendS3Error(context: S3Context, req: IncomingMessage, res: ServerResponse, thrown: unknown): void {
  const { status, code, message, elements } = withAdvice(context, req, asS3Error(thrown));
  noteForAudit(req, { error: code });
  if (status === 500)
    context.log.error({ err: thrown }, `S3 API: ${req.method} ${pathOf(req).slice(0, 200)}: ${message}`);
  else if (status === 503) logUnavailable(context.log, message);
  else context.log.debug({ err: thrown }, `S3 API: ${code}: ${message}`);
  const resource = pathOf(req);
  const requestId = String(res.getHeader("x-amz-request-id") ?? "");
  const subject = status === 403 || "BucketName" in elements ? {} : subjectIn(context, req);
  const body = xmlOf("Error", { ...elements, ...subject, Resource: resource, RequestId: requestId })
    .replace(/ xmlns="[^"]*"/, "")
    .replaceAll("&quot;", '"');
  if (isKeptAlive(res) && readsErrorAfterSuccess(req)) return void endKeptAlive(res, body);
  if (res.headersSent || res.destroyed) return void res.destroy();
  if (status === 503) res.setHeader("retry-after", RETRY_AFTER_SECONDS);
  if (status === 405) res.setHeader("allow", pathOf(req) === "/" ? "GET, HEAD" : "GET, HEAD, PUT, POST, DELETE");
  if (!req.complete) closeAfter(req, res, context.clock);
  res.writeHead(status, { "content-type": "application/xml", "content-length": Buffer.byteLength(body) });
  res.end(req.method === "HEAD" ? undefined : body);
}

function withAdvice(context: S3Context, req: IncomingMessage, error: S3Error): S3Error {
  if (error.code !== "NoSuchBucket") return error;
  try {
    const request = parseWithKnownBuckets(context, req);
    return isAmbiguous(context, request) ? new S3Error(404, error.code, adviceForEndpoint(request), error.more) : error;
  } catch (_metadataUnreadable) {
    return error;
  }
}

function subjectIn(context: S3Context, req: IncomingMessage): S3Error["more"] {
  try {
    const { bucket, key } = withObjectKey(context, parseWithKnownBuckets(context, req));
    return subjectOf(bucket, key);
  } catch (_malformed) {
    return {};
  }
}
