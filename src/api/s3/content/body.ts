import { CACHED_UPLOAD_MAX_BYTES } from "../../../core/limits.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import { expectedMd5, INVALID_MD5 } from "../../http/transfer/content-md5.ts";
import { contentLength, type ReadTiming, readBytes, receivedChunks } from "../../http/transfer/read-body.ts";
import { uncheckedUpload } from "../../http/transfer/upload.ts";
import { invalidArgument, notImplemented, S3Error } from "../errors.ts";
import type { S3Request } from "../request.ts";
import { decodeChunked, decodeWhole } from "./aws-chunked.ts";
import { hashedBody } from "./body-hashes.ts";
import { CHECKSUM_PREFIX, type ChecksumMode, checkAlgorithm, checksumIn, isChecksum } from "./checksums.ts";
import type { ChunkSigner } from "./chunk-signatures.ts";

const STREAMING = /^STREAMING-(UNSIGNED-PAYLOAD-TRAILER|AWS4-HMAC-SHA256-PAYLOAD(-TRAILER)?)$/;
const SDK_ALGORITHM = "x-amz-sdk-checksum-algorithm";

export interface BodyOptions extends ReadTiming {
  readonly signer: ChunkSigner | null;
  /** For a part, the checksum mode of its multipart upload. */
  readonly mode: ChecksumMode | null;
  /** The file field of a PostObject form. */
  readonly raw?: Upload | undefined;
}

/**
 * Reads the body of a request, which may be encoded in signed chunks. All checksums that the client
 * sends, before or after the body, must match.
 */
export function bodyOf(request: S3Request, options: BodyOptions): Upload {
  const { headers } = request;
  const contentHash = headers["x-amz-content-sha256"]?.toString() ?? "UNSIGNED-PAYLOAD";
  const wantedMd5 = md5In(request);
  const announced = announcedChecksum(request, options.mode);
  const trailers = new Map<string, string>();
  const isChunked = STREAMING.test(contentHash);
  const raw =
    options.raw ??
    (isChunked ? chunkedUpload(request, contentHash, trailers, options) : uncheckedUpload(request.http, options));

  const sha256 = hashIn(contentHash);
  const { body, digestOf } = hashedBody(
    raw,
    new Set(["md5", announced?.algorithm ?? "md5", ...(sha256 ? ["sha256"] : [])]),
  );
  const complete = async () => {
    await raw.complete();
    const md5 = await digestOf("md5");
    if (wantedMd5 !== undefined && wantedMd5 !== md5) throw badDigest("Content-MD5");
    if (sha256 && (await digestOf("sha256")) !== sha256) throw new S3Error(400, "XAmzContentSHA256Mismatch");
    if (!announced) return { etag: md5 };
    const header = CHECKSUM_PREFIX + announced.algorithm;
    const checksum = Buffer.from(await digestOf(announced.algorithm), "hex").toString("base64");
    const wanted = announced.value ?? trailers.get(header);
    if (wanted === undefined || wanted === checksum) {
      return { etag: md5, checksums: { [header]: checksum } };
    }
    if (!isChecksum(announced.algorithm, wanted)) throw invalidChecksum(header);
    throw badDigest(header);
  };
  return { ...body, sizeBytes: raw.sizeBytes, expected: undefined, complete };
}

function chunkedUpload(
  request: S3Request,
  contentHash: string,
  trailers: Map<string, string>,
  { signer, ...timing }: BodyOptions,
): Upload {
  const sizeBytes = decodedLength(request);
  const isSigned = contentHash.includes("HMAC");
  const announced = trailerNames(request);
  const options = { signer, isSigned, sizeBytes, announced, trailers };
  const upload = { sizeBytes, expected: undefined, complete: async () => undefined };
  const length = contentLength(request.http);
  if (length !== undefined && length <= CACHED_UPLOAD_MAX_BYTES) {
    return { ...upload, whole: async () => decodeWhole(await readBytes(request.http, length, timing), options) };
  }
  return { ...upload, chunks: decodeChunked(receivedChunks(request.http, timing), options) };
}

/** Returns the SHA-256 in `x-amz-content-sha256`, or null if the client sent none. */
export function hashIn(contentHash: string): string | null {
  if (/^[0-9a-f]{64}$/.test(contentHash)) return contentHash;
  if (contentHash === "UNSIGNED-PAYLOAD" || STREAMING.test(contentHash)) return null;
  if (contentHash.startsWith("STREAMING-AWS4-ECDSA")) throw notImplemented("signatures with ECDSA");
  throw invalidArgument("x-amz-content-sha256 is not a hash, and names no known encoding");
}

/** See `expectedMd5`. Throws InvalidDigest. */
export function md5In({ headers }: S3Request): string | undefined {
  return expectedMd5(headers, () => new S3Error(400, "InvalidDigest", INVALID_MD5));
}

function trailerNames({ headers }: S3Request): string[] {
  const header = headers["x-amz-trailer"]?.toString().toLowerCase() ?? "";
  return header.split(",").flatMap((name) => (name.trim() === "" ? [] : [name.trim()]));
}

/** The checksum declared in a header or trailer, or else the one that the multipart upload requires. */
function announcedChecksum(request: S3Request, mode: ChecksumMode | null) {
  const { headers } = request;
  const given = checksumIn(headers);
  if (given && !isChecksum(given.algorithm, given.value)) throw invalidChecksum(CHECKSUM_PREFIX + given.algorithm);
  const [trailer] = trailerNames(request);
  if (given && trailer !== undefined) throw new S3Error(400, "InvalidRequest", "send one checksum, not several");
  if (trailer?.startsWith(CHECKSUM_PREFIX) === false) throw invalidChecksum("x-amz-trailer");
  const named = headers[SDK_ALGORITHM] && checkAlgorithm(String(headers[SDK_ALGORITHM]), SDK_ALGORITHM);
  const algorithm =
    given?.algorithm ?? (trailer && checkAlgorithm(trailer.slice(CHECKSUM_PREFIX.length), "x-amz-trailer"));
  if (named && algorithm && named !== algorithm) throw invalidChecksum(SDK_ALGORITHM);
  const used = algorithm ?? (named || undefined);
  if (mode && used !== mode.algorithm && (used !== undefined || mode.type === "COMPOSITE")) {
    throw new S3Error(400, "InvalidRequest", `this upload needs ${mode.algorithm} checksums, not ${used ?? "none"}`);
  }
  const known = used ?? mode?.algorithm;
  return known === undefined ? null : { algorithm: known, value: given?.value };
}

function decodedLength({ headers }: S3Request): number {
  const length = Number(headers["x-amz-decoded-content-length"] || Number.NaN);
  if (Number.isSafeInteger(length) && length >= 0) return length;
  throw new S3Error(411, "MissingContentLength", "x-amz-decoded-content-length is missing");
}

function invalidChecksum(header: string): S3Error {
  return new S3Error(400, "InvalidRequest", `the value of ${header} is invalid`);
}

function badDigest(header: string): S3Error {
  return new S3Error(400, "BadDigest", `the body does not match ${header}`);
}
