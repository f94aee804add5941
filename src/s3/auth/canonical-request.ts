import { createHash } from "node:crypto";
import type { S3Request } from "../request.ts";
import type { Signed } from "./credentials.ts";

export const CONTENT_HASH = "x-amz-content-sha256";
const UNSIGNED = "UNSIGNED-PAYLOAD";
const EMPTY_HASH = createHash("sha256").digest("hex");

/**
 * Returns the SigV4 canonical request, in Latin-1. `path` and `host` must be spelled as the client signed them.
 * `keepsOrder` is for MinIO's clients, which don't sort the values of a repeated parameter.
 */
export function canonicalRequest(
  { method, query, parameters, headers, http }: S3Request,
  { headers: names, expiresSeconds }: Signed,
  path: string,
  host?: string,
  keepsOrder = false,
): string {
  // Node.js drops repeated headers, or joins them with a space that the client did not sign.
  const sent = http.rawHeaders.length === 2 * Object.keys(http.headers).length ? http.headers : http.headersDistinct;
  let lines = "";
  for (const name of names)
    lines += `${name}:${String((name === "host" ? host : undefined) ?? sent[name] ?? "").replace(/[ \t]+/g, " ")}\n`;
  const isInUrl = query.has("X-Amz-Content-Sha256") || names.includes(CONTENT_HASH);
  const hash = expiresSeconds === null || isInUrl ? (headers[CONTENT_HASH] ?? EMPTY_HASH) : UNSIGNED;
  return `${method}\n${path}\n${canonicalQuery(parameters, keepsOrder)}\n${lines}\n${names.join(";")}\n${hash}`;
}

function canonicalQuery(parameters: S3Request["parameters"], keepsOrder: boolean): string {
  const pairs = parameters.filter(([name]) => name !== "X-Amz-Signature").map((pair) => pair.map(encoded));
  pairs.sort(([a = "", x = ""], [b = "", y = ""]) => (a === b && keepsOrder ? 0 : (a === b ? x < y : a < b) ? -1 : 1));
  return pairs.map((pair) => pair.join("=")).join("&");
}

/** The spelling of a path that Amazon prescribes. Some clients sign it, but send another one. */
export function canonicalPath({ rawPath }: S3Request): string {
  if (/^[\w./~-]*$/.test(rawPath)) return rawPath;
  return decodeURIComponent(rawPath).split("/").map(encoded).join("/");
}

/** encodeURIComponent leaves some characters that Amazon encodes. */
function encoded(text: string): string {
  return encodeURIComponent(text).replaceAll(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);
}
