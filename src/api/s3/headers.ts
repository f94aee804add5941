import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { invalidArgument } from "./errors.ts";

/** The header that makes an upload a copy. */
export const COPY_SOURCE = "x-amz-copy-source";

/** The header, parameter or field with the token of temporary credentials. */
export const TOKEN = "x-amz-security-token";

/** Headers that several operations read. */
export const ACL = ["x-amz-acl", "x-amz-grant-*"];
export const CHECKSUMS = ["x-amz-checksum-*", "x-amz-trailer", "x-amz-decoded-content-length"];

/** S3 defines these headers, and cask ignores them: they could change nothing. docs/s3-reference.md lists them. */
export const HINTS: readonly string[] = [
  "x-amz-mfa",
  "x-amz-object-annotation-directive",
  "x-amz-optional-object-attributes",
  "x-amz-request-payer",
  "x-amz-server-side-encryption-bucket-key-enabled",
];

/** Compiles header name patterns, in which `*` stands for any text. */
export function namesOf(patterns: readonly string[]): RegExp {
  return new RegExp(`^(${patterns.map((name) => name.replace("*", ".*")).join("|")})$`);
}

/** Query parameters of a presigned URL that stand for headers. Case-insensitive. */
const IN_URL = /^x-amz-(?!(algorithm|credential|date|expires|signedheaders|signature|security-token|user-agent)$)/i;

/** Query parameters of a presigned URL that count unless the request has the header. */
const DEFAULT_IN_URL = /^(content-(type|md5|disposition|encoding|language)|cache-control)$/i;

/** SDKs compute these checksums for a presigned URL before they know the body. */
const WITHOUT_BODY = /^x-amz-(sdk-checksum-|checksum-(?!(algorithm|mode|type)$))/;

/** SDKs send a field that is set to "" as an empty header. An empty copy source still makes the request a copy. */
const UNSET_IF_EMPTY = /^(x-amz-(?!meta-|copy-source$).*|if-none-match)$/;

/** Returns the headers that a presigned URL carries as query parameters. */
export function headersInUrl(query: ReadonlyMap<string, string>): [name: string, value: string][] {
  const isOld = query.has("AWSAccessKeyId");
  return [...query].flatMap(([name, value]) =>
    IN_URL.test(name) || (isOld && /^(content-(type|md5)|x-amz-security-token)$/i.test(name))
      ? [[name.toLowerCase(), latin1Of(value)]]
      : [],
  );
}

/** Merges the request headers with those in a presigned URL, so that a browser need send only the body. */
export function headersIn(http: IncomingMessage, query: ReadonlyMap<string, string>): IncomingHttpHeaders {
  const found: IncomingHttpHeaders = {};
  for (const name in http.headers) {
    const value = http.headers[name];
    if (value === "" && UNSET_IF_EMPTY.test(name)) continue;
    const isRepeated = name.startsWith("x-amz-meta-") && value?.includes(", ");
    found[name] = isRepeated ? http.headersDistinct[name]?.join(",") : value; // S3 adds no space
  }
  return query.size === 0 ? found : { ...defaultsInUrl(http, query), ...found, ...overridesInUrl(query) };
}

/** Only SigV4 signs these parameters. */
function defaultsInUrl({ method, headers }: IncomingMessage, query: ReadonlyMap<string, string>): IncomingHttpHeaders {
  if (method === "GET" || !query.has("X-Amz-Signature") || query.has("AWSAccessKeyId") || headers.authorization)
    return {};
  const given = [...query].filter(([name, value]) => DEFAULT_IN_URL.test(name) && value !== "");
  return Object.fromEntries(given.map(([name, value]) => [name.toLowerCase(), checkedHeader(name, latin1Of(value))]));
}

function overridesInUrl(query: ReadonlyMap<string, string>): IncomingHttpHeaders {
  const found: IncomingHttpHeaders = {};
  const isSigned = (name: string) => query.get("X-Amz-SignedHeaders")?.split(";").includes(name);
  for (const [name, value] of headersInUrl(query)) {
    checkedHeader(name, value); // with a line end, it could hide other signed headers
    if (!WITHOUT_BODY.test(name) || isSigned(name)) found[name] = value;
  }
  return found;
}

/** URLs and forms allow characters that headers don't. An object stored with such a header could not be served. */
export function checkedHeader(name: string, value: string): string {
  if (/^[\w!#$%&'*+.^`|~-]+$/.test(name) && /^[\t -~\x80-\xff]*$/.test(value)) return value;
  const advice = "remove control characters such as line ends, and use letters, digits and dashes in the name";
  throw invalidArgument(`${JSON.stringify(name)} is not a valid header: ${advice}`);
}

/** Headers are bytes, which Node.js shows as characters of Latin-1. */
export function latin1Of(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** Returns the text that was sent in UTF-8, or the same text if it was not. */
export function textOf(header: string): string {
  const bytes = Buffer.from(header, "latin1");
  const text = bytes.toString("utf8");
  return text.includes("\ufffd") ? header : text;
}

/** The table entry of an operation that reads no headers except the checksums of its body. */
export const WITH_BODY = { headers: CHECKSUMS };
