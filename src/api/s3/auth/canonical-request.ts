import { createHash } from "node:crypto";
import type { S3Request } from "../request.ts";
import type { Signed } from "./credentials.ts";

export const CONTENT_HASH = "x-amz-content-sha256";
const UNSIGNED = "UNSIGNED-PAYLOAD";
const EMPTY_HASH = createHash("sha256").digest("hex");

/** How the signed request may differ from the received one. */
export interface Spelling {
  readonly host?: string;
  /** MinIO's clients don't sort the values of a repeated parameter. */
  readonly keepsOrder?: boolean;
  /** Whether signed headers that did not arrive get their `impliedValue`. If false, they count as empty. */
  readonly implies?: boolean;
}

/** Returns the SigV4 canonical request, in Latin-1. `path` must be spelled as the client signed it. */
export function canonicalRequest(
  { method, query, parameters, headers, http }: S3Request,
  { headers: names, expiresSeconds }: Signed,
  path: string,
  { host, keepsOrder = false, implies = true }: Spelling = {},
): string {
  // Node.js drops repeated headers, or joins them with a space that the client did not sign.
  const sent = http.rawHeaders.length === 2 * Object.keys(http.headers).length ? http.headers : http.headersDistinct;
  let lines = "";
  for (const name of names) {
    const value = (name === "host" ? host : undefined) ?? sent[name] ?? (implies ? impliedValue(name, headers) : "");
    lines += `${name}:${String(value).replace(/[ \t]+/g, " ")}\n`;
  }
  const isInUrl = query.has("X-Amz-Content-Sha256") || names.includes(CONTENT_HASH);
  const hash = expiresSeconds === null || isInUrl ? (headers[CONTENT_HASH] ?? EMPTY_HASH) : UNSIGNED;
  return `${method}\n${path}\n${canonicalQuery(parameters, keepsOrder)}\n${lines}\n${names.join(";")}\n${hash}`;
}

/** The value of a signed header that a proxy has dropped, or that the SDK has moved into the URL. */
function impliedValue(name: string, headers: S3Request["headers"]): string {
  if (name === "expect") return "100-continue";
  if (name === "content-length" && headers["transfer-encoding"] === undefined) return "0";
  return String(headers[name] ?? "").replace(/^ +| +$/g, "");
}

function canonicalQuery(parameters: S3Request["parameters"], keepsOrder: boolean): string {
  if (parameters.length === 0) return "";
  const pairs = parameters.filter(([name]) => name !== "X-Amz-Signature").map((pair) => pair.map(encoded));
  pairs.sort(([nameA = "", valueA = ""], [nameB = "", valueB = ""]) => {
    if (nameA !== nameB) return nameA < nameB ? -1 : 1;
    if (keepsOrder) return 0;
    return valueA < valueB ? -1 : 1;
  });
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
