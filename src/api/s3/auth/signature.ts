import { hash, timingSafeEqual } from "node:crypto";
import { SIGNATURE_SKEW_MAX_MS } from "../../../core/limits.ts";
import type { Access } from "../../access/access.ts";
import { isoDate, parseDate } from "../../http/transfer/dates.ts";
import { STORAGE_CLASS } from "../attributes/storage-class.ts";
import { hashIn } from "../content/body.ts";
import type { ChunkSigner } from "../content/chunk-signatures.ts";
import { denied, expired, invalidArgument, S3Error } from "../errors.ts";
import { HINTS, headersInUrl, namesOf, textOf } from "../headers.ts";
import { FORCE_DELETE, isForced } from "../minio/extensions.ts";
import { hostSpellings, type S3Request } from "../request.ts";
import { CONTENT_HASH, canonicalPath, canonicalRequest, type Spelling } from "./canonical-request.ts";
import { malformedUrl, type Signed, signedInHeader, signedInUrl } from "./credentials.ts";
import { signUrlV2, signV2 } from "./signature-v2.ts";
import { SigningKeys } from "./signing-key.ts";

const PRESIGNED_MAX_SECONDS = 604_800;
/** Proxies and SDKs add these headers after a request is signed. They change no data and no permission. */
const MAY_BE_UNSIGNED = namesOf([...HINTS, STORAGE_CLASS, "x-amz-cf-id", "x-amz-te", "x-amz-user-agent"]);
const KEYS = new SigningKeys();

export interface Signature {
  readonly accessKey: string;
  readonly chunks: ChunkSigner | null;
  /** When a URL was presigned. SigV2 does not say. */
  readonly presignedMs?: number | undefined;
}

/** Returns a function that finds the secret of an access key, or throws InvalidAccessKeyId. */
export function secretFor(access: Pick<Access, "keyOf">): (accessKey: string) => string {
  return (accessKey) => {
    const key = access.keyOf(accessKey);
    if (key) return key.secret;
    throw new S3Error(403, "InvalidAccessKeyId", "this access key is unknown or no longer valid: see `cask key list`", {
      AWSAccessKeyId: accessKey,
    });
  };
}

/** Checks the signature of a request by signing it again. Returns null for a request without one. */
export function verifySignature(
  request: S3Request,
  secretOf: (accessKey: string) => string,
  nowMs: number,
  service = "s3",
): Signature | null {
  const old = signUrlV2(request, secretOf, nowMs);
  const hasHeaderV2 = request.http.headers.authorization?.startsWith("AWS ");
  if ((old || hasHeaderV2) && isForced(request)) throw notSigned(FORCE_DELETE); // SigV2 can't sign that header
  if (old) {
    const { accessKey, expected, signature, text } = old;
    if (isEqualSignature(expected, signature)) return { accessKey, chunks: null };
    throw wrongSignature({ accessKey, signature }, { StringToSign: textOf(text) });
  }
  if (hasHeaderV2) return verifyHeaderV2(request, secretOf, nowMs);
  const signed = signedInHeader(request, service) ?? signedInUrl(request);
  if (!signed) return null;
  hashIn(request.headers[CONTENT_HASH]?.toString() ?? "UNSIGNED-PAYLOAD");
  const { date, region, accessKey, signature } = signed;
  checkTime(signed, timeOf(date), nowMs);
  const day = date.slice(0, 8);
  const sign = KEYS.of(secretOf(accessKey), day, region, service);
  checkHeaders(request, signed);
  checkBodyIsSigned(request, signed);
  const scope = `${date}\n${day}/${region}/${service}/aws4_request`;
  const attempt = (path: string, spelling?: Spelling) => {
    const canonical = canonicalRequest(request, signed, path, spelling);
    const text = `AWS4-HMAC-SHA256\n${scope}\n${hash("sha256", Buffer.from(canonical, "latin1"))}`;
    return { canonical, text, isRight: isEqualSignature(sign(text), signature) };
  };
  const { canonical, text, isRight } = attempt(canonicalPath(request));
  const paths = () => [canonicalPath(request), request.rawPath];
  const isRespelled = () =>
    hostSpellings(request).some((host) => paths().some((path) => attempt(path, { host }).isRight));
  const isUnsorted = () => request.query.has("events") && attempt(canonicalPath(request), { keepsOrder: true }).isRight;
  const hadEmptyHeaders = () => paths().some((path) => attempt(path, { implies: false }).isRight);
  if (isRight || attempt(request.rawPath).isRight || isRespelled() || isUnsorted() || hadEmptyHeaders()) {
    const presignedMs = signed.expiresSeconds === null ? undefined : timeOf(date);
    return { accessKey, chunks: { signature, scope, sign }, presignedMs };
  }
  throw wrongSignature(signed, { StringToSign: text, CanonicalRequest: textOf(canonical) });
}

/** Some backup tools and file managers support only SigV2. */
function verifyHeaderV2(request: S3Request, secretOf: (accessKey: string) => string, nowMs: number): Signature {
  const { authorization = "", date: httpDate = "", "x-amz-date": amzDate } = request.http.headers;
  const [, accessKey, signature] = /^AWS (.+):([^:]+)$/.exec(authorization) ?? [];
  if (!accessKey || !signature) throw invalidArgument("Authorization: expected AWS KEY:SIGNATURE");
  const date = amzDate?.toString() ?? httpDate;
  const signedMs = parseDate(date);
  if (Number.isNaN(signedMs)) throw new S3Error(403, "AccessDenied", "x-amz-date or Date is missing or malformed");
  checkTime({ date, expiresSeconds: null }, signedMs, nowMs);
  const sign = (rawPath: string) => signV2({ ...request, rawPath }, amzDate ? "" : httpDate, secretOf(accessKey));
  // Some clients sign the path of a bucket with a slash that they don't send.
  const paths =
    /^\/[^/]+$/.test(request.rawPath) && request.key === ""
      ? [request.rawPath, `${request.rawPath}/`]
      : [request.rawPath];
  if (paths.some((path) => isEqualSignature(sign(path).expected, signature))) return { accessKey, chunks: null };
  throw wrongSignature({ accessKey, signature }, { StringToSign: textOf(sign(request.rawPath).text) });
}

/** Compares in constant time. The length of a signature is no secret. */
export function isEqualSignature(one: string, other: string): boolean {
  const a = Buffer.from(one);
  const b = Buffer.from(other);
  return a.length === b.length && timingSafeEqual(a, b);
}

/** `more` reports what this node signed, because only the client can find the difference. */
function wrongSignature({ accessKey, signature }: Pick<Signed, "accessKey" | "signature">, more: object): S3Error {
  const advice =
    "if the secret is right, compare this answer with what the client signed. A proxy may have changed the path, Host or another header (docs/tls.md)";
  const elements = { AWSAccessKeyId: accessKey, SignatureProvided: signature, ...more };
  return new S3Error(403, "SignatureDoesNotMatch", advice, elements);
}

/** Caches the last parsed date, which all requests of one second share. */
let lastTime = { date: "", ms: Number.NaN };

function timeOf(date: string): number {
  if (date !== lastTime.date) {
    lastTime = { date, ms: Date.parse(date.replace(/^(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:")) };
  }
  if (!Number.isNaN(lastTime.ms)) return lastTime.ms;
  throw new S3Error(403, "AccessDenied", "the date of the signature does not exist");
}

/** Rejects headers that must be signed but are not, because anybody who sees the request could have added them. */
function checkHeaders(request: S3Request, { headers }: Signed): void {
  const { http, query } = request;
  const unsigned = Object.keys(http.headers).filter((name) => {
    if (!name.startsWith("x-amz-") || name === CONTENT_HASH || headers.includes(name)) return false;
    return !MAY_BE_UNSIGNED.test(name) && http.headers[name] !== (new Map(headersInUrl(query)).get(name) ?? "");
  });
  if (!headers.includes("host")) unsigned.push("host"); // it may name the bucket
  if (isForced(request) && !headers.includes(FORCE_DELETE)) unsigned.push(FORCE_DELETE);
  if (unsigned.length > 0) throw notSigned(unsigned.join(", "));
}

function notSigned(HeadersNotSigned: string): S3Error {
  return denied("There were headers present in the request which were not signed", { HeadersNotSigned });
}

/** Without a payload hash header, the signature covers only an empty body. */
function checkBodyIsSigned({ http, headers }: S3Request, { expiresSeconds }: Signed): void {
  if (expiresSeconds !== null || headers[CONTENT_HASH] !== undefined) return;
  if (http.headers["transfer-encoding"] === undefined && Number(http.headers["content-length"] ?? 0) === 0) return;
  const advice = "send the SHA-256 of the body, or UNSIGNED-PAYLOAD";
  throw new S3Error(400, "InvalidRequest", `Missing required header for this request: ${CONTENT_HASH}: ${advice}`);
}

function checkTime(
  { expiresSeconds, date }: Pick<Signed, "expiresSeconds" | "date">,
  signedMs: number,
  nowMs: number,
): void {
  if (expiresSeconds === null) {
    if (Math.abs(nowMs - signedMs) <= SIGNATURE_SKEW_MAX_MS) return;
    throw new S3Error(403, "RequestTimeTooSkewed", "the clocks of client and node differ by more than 15 minutes", {
      RequestTime: date,
      ServerTime: isoDate(nowMs),
      MaxAllowedSkewMilliseconds: `${SIGNATURE_SKEW_MAX_MS}`,
    });
  }
  if (!(expiresSeconds > 0 && expiresSeconds <= PRESIGNED_MAX_SECONDS)) {
    throw malformedUrl(`X-Amz-Expires must be from 1 to ${PRESIGNED_MAX_SECONDS} seconds`);
  }
  if (nowMs < signedMs - SIGNATURE_SKEW_MAX_MS)
    throw denied("Request is not valid yet", { ServerTime: isoDate(nowMs) });
  if (nowMs > signedMs + 1_000 * expiresSeconds) throw expired(signedMs + 1_000 * expiresSeconds, nowMs);
}
