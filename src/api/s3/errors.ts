import { CaskError, type ErrorCode, messageOf } from "../../core/errors.ts";
import { UploadTooLarge } from "../../dht/replica/staged-upload.ts";
import { isoDate } from "../http/transfer/dates.ts";
import { invalidArgument, notImplemented, S3Error } from "../serving/rules/s3-error.ts";

export { invalidArgument, notImplemented, S3Error };

const OF_CODE: Partial<Record<ErrorCode, readonly [status: number, code: string]>> = {
  BAD_REQUEST: [400, "InvalidRequest"],
  BAD_METHOD: [405, "MethodNotAllowed"],
  BAD_RANGE: [416, "InvalidRange"],
  KEY_MISMATCH: [400, "BadDigest"],
  TOO_LARGE: [400, "EntityTooLarge"],
  QUOTA_EXCEEDED: [403, "QuotaExceeded"],
  NO_SPACE: [507, "InsufficientStorage"],
  NOT_FOUND: [404, "NoSuchKey"],
  DELETED: [404, "NoSuchKey"],
  PRECONDITION_FAILED: [412, "PreconditionFailed"],
  UNAUTHORIZED: [403, "AccessDenied"],
  FORBIDDEN: [403, "AccessDenied"],
  CROSS_ORIGIN: [403, "AccessDenied"],
  STALLED: [400, "RequestTimeout"],
  OVERLOADED: [503, "SlowDown"],
  NOT_BUILT: [501, "NotImplemented"],
  INTERNAL: [500, "InternalError"],
};

/** Converts errors of lower layers. Retryable ones become `ServiceUnavailable`. */
export function asS3Error(error: unknown): S3Error {
  if (error instanceof S3Error) return error;
  if (!(error instanceof CaskError))
    return new S3Error(500, "InternalError", "unexpected error; see the log of the node");
  const [status, code] = OF_CODE[error.code] ?? (error.retry ? [503, "ServiceUnavailable"] : [400, "InvalidRequest"]);
  const sizes = error instanceof UploadTooLarge && {
    ProposedSize: error.sizeBytes?.toString(),
    MaxSizeAllowed: `${error.maxBytes}`,
  };
  return new S3Error(status, code, messageOf(error), sizes || {});
}

/** The elements that name what an error is about. Text that XML can't represent is left out. */
export function subjectOf(bucket: string, key: string): S3Error["more"] {
  const valid = (text: string) => (/^[\t\n\r -\ufffd]+$/.test(text) ? text : undefined);
  return { Key: valid(key), BucketName: valid(bucket) };
}

/** AccessDenied with one of S3's other messages. Clients match on it, so nothing is appended. */
export function denied(text: string, more: S3Error["more"] = {}): S3Error {
  return Object.assign(new S3Error(403, "AccessDenied", "", { Message: text, ...more }), { message: text });
}

/** Uploaders such as Uppy renew a presigned URL if they get exactly this message. */
export function expired(expiredMs: number, nowMs: number): S3Error {
  const time = (ms: number) => (Number.isFinite(ms) && ms > 0 ? isoDate(ms) : undefined);
  return denied("Request has expired", { Expires: time(expiredMs), ServerTime: time(nowMs) });
}
