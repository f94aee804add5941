import { hash } from "node:crypto";
import { Cipher, KEY_BYTES } from "../../../model/encryption/cipher.ts";
import { hasCustomerKey } from "../../../model/encryption/hashes.ts";
import type { EncryptionRequest } from "../../../model/encryption/key-selector.ts";
import type { MultipartUpload, ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { S3Context } from "../../serving/context.ts";
import { ALGORITHM, checkEncryption, KMS, masterIdOf, masterKeyFor } from "../../serving/rules/encryption.ts";
import type { S3Exchange } from "../context.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { latin1Of, textOf } from "../headers.ts";
import type { S3Request } from "../request.ts";

/** Requests server-side encryption, and confirms it in a response. */
export const ENCRYPTION = "x-amz-server-side-encryption";
export const KMS_KEY_ID = `${ENCRYPTION}-aws-kms-key-id`;

function keyHeaders(prefix: string) {
  return [`${prefix}-customer-algorithm`, `${prefix}-customer-key`, `${prefix}-customer-key-md5`] as const;
}

/** The headers of a customer-provided key (SSE-C), for the object and for the copy source. */
export const CUSTOMER_KEY_HEADERS = keyHeaders(ENCRYPTION);
export const SOURCE_KEY_HEADERS = keyHeaders("x-amz-copy-source-server-side-encryption");

const LOOPBACK = /^(::1$|(::ffff:)?127\.)/;

type Exchange = Pick<S3Exchange, "context" | "request">;

/** Rejects header combinations that S3 rejects too. That error takes precedence over NotImplemented. */
export function checkContradictions(headers: S3Exchange["request"]["headers"]): void {
  const asked = headers[ENCRYPTION];
  if (asked !== undefined && headers[CUSTOMER_KEY_HEADERS[0]] !== undefined) {
    throw invalidArgument(`send ${ENCRYPTION} or a customer-provided key, not both`);
  }
  if (headers[KMS_KEY_ID] !== undefined && !String(asked).startsWith("aws:kms")) {
    throw invalidArgument(`${ENCRYPTION}-aws-kms-key-id is not allowed without the encryption aws:kms`);
  }
}

export function encryptionIn(exchange: Exchange): EncryptionRequest {
  const { context } = exchange;
  const { headers } = exchange.request;
  if (!checkEncryption(headers[ENCRYPTION], context)) return customerKeyIn(exchange);
  return masterKeyFor(context, textOf(headers[KMS_KEY_ID]?.toString() ?? ""));
}

/** Adds the bucket's default `aws:kms` to an upload that asks for no encryption. */
export function withDefaultKey({ objects }: S3Context, request: S3Request): S3Request {
  const { bucket, headers } = request;
  const id = objects.buckets.kmsKeyId(bucket);
  if (id === undefined || [ENCRYPTION, ...CUSTOMER_KEY_HEADERS].some((name) => name in headers)) return request;
  return { ...request, headers: { ...headers, [ENCRYPTION]: KMS, [KMS_KEY_ID]: latin1Of(id) } };
}

/** The headers to store with a new object, so that it is reported as it was requested. */
export function kmsHeadersIn({ headers }: S3Request): Record<string, string> {
  const id = headers[KMS_KEY_ID]?.toString();
  return headers[ENCRYPTION] === KMS ? { [ENCRYPTION]: KMS, ...(id && { [KMS_KEY_ID]: id }) } : {};
}

/** Describes an object's master key, if it has one. After a key rotation, that is not the one that its upload named. */
export function masterKeyHeaders(
  context: S3Context,
  object: Pick<ObjectVersion | MultipartUpload, "details">,
): Record<string, string> {
  const { encryption, headers } = object.details;
  if (!encryption || hasCustomerKey(object)) return {};
  if (headers[ENCRYPTION] !== KMS) return { [ENCRYPTION]: ALGORITHM };
  const named = headers[KMS_KEY_ID] ?? "";
  const isSame = masterIdOf(context, textOf(named)) === encryption.key;
  return { [ENCRYPTION]: KMS, [KMS_KEY_ID]: isSame ? named : latin1Of(context.objects.keyring.nameOf(encryption.key)) };
}

export function customerKeyIn(
  { context, request: { headers, http } }: Exchange,
  names = CUSTOMER_KEY_HEADERS,
): Cipher | undefined {
  const algorithm = headers[names[0]];
  const text = headers[names[1]];
  const md5 = headers[names[2]];
  if (algorithm === undefined && text === undefined && md5 === undefined) return undefined;
  if (!context.access.isSecure(http) && !LOOPBACK.test(http.socket.remoteAddress ?? "")) {
    throw new S3Error(
      400,
      "InvalidRequest",
      "send a customer-provided key only with HTTPS. Behind a proxy, set CASK_TLS_PROXY",
    );
  }
  if (algorithm !== ALGORITHM) throw invalidArgument(`${names[0]} must be ${ALGORITHM}`);
  const key = Buffer.from(String(text ?? ""), "base64");
  if (key.length !== KEY_BYTES) throw invalidArgument(`${names[1]} must be ${KEY_BYTES} bytes in Base64`);
  if (md5 !== hash("md5", key, "base64")) throw invalidArgument(`${names[2]} must be the MD5 of the key, in Base64`);
  return new Cipher(key);
}

/** Returns the object with its hashes decrypted. Throws unless this node or the request has the encryption key. */
export function unlocked(exchange: Exchange, object: ObjectVersion, names = CUSTOMER_KEY_HEADERS): ObjectVersion {
  const { keyring } = exchange.context.objects;
  const key = customerKeyIn(exchange, names);
  keyring.keyOf(object, key);
  return key ? keyring.reveal(object, key) : object;
}

/** Sets the encryption headers of a download or upload response. Omit `object` if it is not stored yet. */
export function confirmEncryption(
  exchange: S3Exchange,
  object?: Pick<ObjectVersion | MultipartUpload, "details">,
): void {
  const { context, request, response } = exchange;
  const [algorithm, , md5] = CUSTOMER_KEY_HEADERS;
  if (object ? hasCustomerKey(object) : request.headers[md5]) {
    response.setHeader(algorithm, ALGORITHM);
    if (request.headers[md5]) response.setHeader(md5, request.headers[md5]);
    return;
  }
  const isEncrypted = object
    ? object.details.encryption
    : encryptionIn(exchange) || context.objects.keySelector.isRequired(request.bucket);
  if (isEncrypted || context.hasEncryptedDisks) response.setHeader(ENCRYPTION, ALGORITHM);
  if (isEncrypted)
    response.setHeaders(new Map(Object.entries(object ? masterKeyHeaders(context, object) : kmsHeadersIn(request))));
}
