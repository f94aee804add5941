import { CaskError, fieldsOf, messageOf } from "../../../core/errors.ts";

/** The response is implausible. A retry may return a correct one. */
export class BadAnswer extends Error {
  /** After this many attempts the response is accepted. */
  readonly attemptsMax: number = Number.POSITIVE_INFINITY;
}

/** False for a missing bucket, or for a 404 from a proxy. */
export function saysNoSuchKey(error: unknown): boolean {
  return fieldsOf(error).name === "NoSuchKey";
}

export function hasStatus(error: unknown, ...statuses: readonly number[]): boolean {
  return statuses.includes(statusOf(error) ?? 0);
}

/** A condition of the request was not met. 409 means that another one was running. */
export function saysChanged(error: unknown): boolean {
  return hasStatus(error, 412);
}

/** True if a retry can't succeed. Everything that is no clear refusal is retried. */
export function isRefusal(error: unknown): boolean {
  const { name, $retryable: retryable, $metadata: metadata } = fieldsOf(error);
  if (error instanceof BadAnswer || retryable !== undefined) return false;
  // The SDK has learned the server's time from this response, and signs the next attempt with it.
  if (fieldsOf(metadata)["clockSkewCorrected"] === true) return false;
  // The SDK has dropped the expired credentials of a role, and fetches new ones for the next attempt.
  if (fieldsOf(metadata)["credentialsInvalidated"] === true) return false;
  if (name === "CredentialsProviderError") return true;
  const status = statusOf(error);
  if (status === 501) return true; // The server lacks a feature.
  if (status === undefined || status < 400 || status >= 500) return false;
  const passing = [408, 409, 425, 429];
  // BadDigest means that the body was damaged on its way.
  const passingNames: unknown[] = ["RequestTimeout", "RequestTimeTooSkewed", "BadDigest"];
  return !passing.includes(status) && !passingNames.includes(name);
}

/** True if the request may still take effect after this error. */
export function mayStillHappen(error: unknown): boolean {
  const status = statusOf(error);
  return status === undefined || (status >= 500 && status !== 503 && status !== 501);
}

/** The cause is left out, because the SDK's errors contain credentials. */
export function s3Failure(error: unknown, doing: string): CaskError {
  if (error instanceof CaskError) return error;
  const { name } = fieldsOf(error);
  const status = statusOf(error);
  const named = typeof name === "string" && name !== "" && name !== "Error";
  const said = named ? `${name}: ${messageOf(error)}` : messageOf(error);
  const text = status === undefined ? said : `${said} (HTTP ${status})`;
  return new CaskError("STORAGE_FAILED", `S3 failed while ${doing}: ${text}`);
}

export function statusOf(error: unknown): number | undefined {
  const { $metadata: metadata } = fieldsOf(error);
  if (typeof metadata !== "object" || metadata === null || !("httpStatusCode" in metadata)) return undefined;
  return typeof metadata.httpStatusCode === "number" ? metadata.httpStatusCode : undefined;
}
