/**
 * In the S3 API, `Cache-Control` belongs to the object: clients compare it with what they stored, and copy it. So a
 * response that needs credentials can't say `private`, as those of the other ports do
 * (`http/transfer/shared-caches.ts`).
 */
import type { ServerResponse } from "node:http";
import type { ObjectVersion } from "../../model/metadata/object-version.ts";
import { varyBy, varyByCredentials } from "../http/transfer/shared-caches.ts";
import type { S3Context } from "../serving/context.ts";
import { ENCRYPTION } from "./attributes/encryption.ts";
import type { S3Exchange } from "./context.ts";
import type { S3Request } from "./request.ts";

/** With the value 0, nginx does not cache the response. It removes the header, and other programs ignore it. */
const NGINX_LIFETIME = "x-accel-expires";
const CUSTOMER_KEY = `${ENCRYPTION}-customer-key`;

/**
 * Call it for each GET and HEAD, before it is authorized. `Vary` ties a response to the credentials in the request's
 * headers, and leaves its cache to a proxy that adds credentials of its own. No header can stand for the lifetime of a
 * presigned URL, or for a policy's conditions on an anonymous client. Such responses are kept out of nginx, until
 * `shareIfPublic` finds that everybody may have them.
 */
export function guardFromSharedCaches({ access }: S3Context, { http }: S3Request, response: ServerResponse): void {
  if (http.headers[CUSTOMER_KEY] !== undefined) varyBy(response, CUSTOMER_KEY);
  if (access.isOpen) return;
  if (http.headers.authorization === undefined) response.setHeader(NGINX_LIFETIME, "0");
  else varyBy(response, "Authorization");
}

/**
 * Lets nginx cache the download of an object that every anonymous client may read. A presigned URL has a cache entry of
 * its own.
 */
export function shareIfPublic(
  { context, request, response, signature }: S3Exchange,
  { bucket, name, details }: ObjectVersion,
): void {
  if (!response.hasHeader(NGINX_LIFETIME) || request.query.has("versionId")) return;
  const object = { bucket, scope: name, file: details };
  if (context.access.isPublicObject(request.http, object)) response.removeHeader(NGINX_LIFETIME);
  else if (signature === null) varyByCredentials(request.http, response);
}
