import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { OBJECT_KEY_MAX_BYTES } from "../../model/metadata/object-key.ts";
import { PARTS_MAX_COUNT } from "../../model/objects/multipart/multipart-uploads.ts";
import { protocolOf } from "../http/server/protocol.ts";
import type { S3Context } from "../serving/context.ts";
import { invalidArgument, S3Error } from "./errors.ts";
import { headersIn } from "./headers.ts";

export type Query = ReadonlyMap<string, string>;

const NO_QUERY: Query = new Map();

export interface S3Request {
  readonly method: string;
  /** The undecoded path, which the signature covers. */
  readonly rawPath: string;
  /** CASK_S3_API_PATH if the path begins with it, or "". */
  readonly basePath: string;
  /** True for a virtual-hosted style request. */
  readonly isInHost: boolean;
  /** The bucket name, which is empty for ListBuckets. */
  readonly bucket: string;
  /** The object key. Empty for bucket operations. */
  readonly key: string;
  /** The query parameters, with the last value of a repeated one. */
  readonly query: Query;
  /** All query parameters including repeats, for the signature. */
  readonly parameters: readonly (readonly [name: string, value: string])[];
  /** The request headers, including those that a presigned URL carries as query parameters. */
  readonly headers: IncomingHttpHeaders;
  readonly http: IncomingMessage;
}

/**
 * Parses a path-style (`/bucket/key`) or virtual-hosted style (`bucket.host`) request. `hosts` are this node's host
 * names. A proxy may serve the API below `s3ApiPath`, which is then part of the signed path.
 */
export function parseRequest(
  http: IncomingMessage,
  { hosts, s3ApiPath }: Pick<S3Context, "hosts" | "s3ApiPath">,
): S3Request {
  const [rawPath, search] = cutAt(http.url as string, "?");
  const parameters = search === "" ? [] : parseQuery(search);
  const query = search === "" ? NO_QUERY : new Map(parameters.filter((pair) => !isUnset(http, pair)));
  const inHost = bucketInHost(http.headers.host ?? "", hosts);
  const basePath = s3ApiPath !== "" && `${rawPath}/`.startsWith(`${s3ApiPath}/`) ? s3ApiPath : "";
  const path = rawPath.slice(basePath.length + 1);
  const [bucket, key] = inHost === null ? cutAt(path, "/") : [inHost, path];
  const isInHost = inHost !== null;
  return {
    method: http.method ?? "",
    rawPath,
    basePath,
    isInHost,
    bucket: decoded(bucket),
    key: decoded(key),
    query,
    parameters,
    headers: headersIn(http, query),
    http,
  };
}

/**
 * Clients send fields that are set to "". A write is refused, because it might change another version than intended.
 */
function isUnset({ method }: IncomingMessage, [name, value]: readonly string[]): boolean {
  return value === "" && (name === "versionId" || name === "partNumber") && (method === "GET" || method === "HEAD");
}

/** Throws KeyTooLongError, by which clients recognise the cause. */
export function checkLength(key: string): void {
  if (Buffer.byteLength(key) <= OBJECT_KEY_MAX_BYTES) return;
  throw new S3Error(400, "KeyTooLongError", `at most ${OBJECT_KEY_MAX_BYTES} bytes are allowed`, {
    Size: `${Buffer.byteLength(key)}`,
    MaxSizeAllowed: `${OBJECT_KEY_MAX_BYTES}`,
  });
}

/** The URL of the object, as the client reaches it. */
export function locationOf(request: S3Request, { hosts }: Pick<S3Context, "hosts">): string {
  const { http, basePath, isInHost, bucket, key } = request;
  const path = key.split("/").map(encodeURIComponent).join("/");
  return `${protocolOf(http)}://${http.headers.host ?? hosts[0]}${basePath}${isInHost ? "" : `/${bucket}`}/${path}`;
}

/** Returns `Host` without the default port of its protocol, or with it. Clients may sign one and send the other. */
export function hostSpellings({ http }: S3Request): string[] {
  const host = http.headers.host ?? "";
  const port = protocolOf(http) === "https" ? ":443" : ":80";
  if (host.endsWith(port)) return [host.slice(0, -port.length)];
  return /:\d+$/.test(host) ? [] : [host + port];
}

/** The `Host` header without the bucket. */
export function hostOf({ http, isInHost, bucket }: S3Request): string {
  return (http.headers.host ?? "").slice(isInHost ? bucket.length + 1 : 0);
}

/** The longest matching host name wins, so that `s3.example.org` is not the bucket `s3` at `example.org`. */
function bucketInHost(host: string, hosts: readonly string[]): string | null {
  const name = cutAt(host, ":")[0].toLowerCase();
  let own = "";
  for (const end of hosts) {
    if (name === end) return null;
    if (end.length > own.length && name.at(-end.length - 1) === "." && name.endsWith(end)) own = end;
  }
  return own === "" ? null : name.slice(0, -own.length - 1);
}

/**
 * Parses a query string. Unlike URLSearchParams, this refuses invalid encoding. Both read "+" as a space, as S3 does.
 */
function parseQuery(text: string): [string, string][] {
  const pairs = text
    .replaceAll("+", " ")
    .split("&")
    .filter((pair) => pair !== "");
  return pairs.map((pair) => cutAt(pair, "=").map(decoded) as [string, string]);
}

/** Returns the text before and after the first separator. */
function cutAt(text: string, separator: string): [string, string] {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + 1)];
}

function decoded(text: string): string {
  try {
    return text.includes("%") ? decodeURIComponent(text) : text;
  } catch (_invalid) {
    throw new S3Error(400, "InvalidURI", "its percent-encoding is invalid");
  }
}

/** Returns `partNumber`, or null. Throws InvalidArgument. */
export function partNumberIn(query: Query): number | null {
  const text = query.get("partNumber");
  if (text === undefined) return null;
  const number = Number(text);
  if (text !== "" && Number.isInteger(number) && number >= 1 && number <= PARTS_MAX_COUNT) return number;
  throw invalidArgument(`partNumber must be from 1 to ${PARTS_MAX_COUNT}`);
}

/** Returns a number such as `max-keys`, or null. Throws InvalidArgument. */
export function countIn(query: Query, name: string): number | null {
  const text = query.get(name) ?? "";
  if (text === "") return null;
  const count = Number(text);
  if (Number.isInteger(count) && count >= 0 && count < 2 ** 31) return count;
  throw invalidArgument(`${name} must be a whole number from 0 to ${2 ** 31 - 1}`);
}

/** Whether the object keys in a listing must be URL-encoded. Throws InvalidArgument. */
export function isUrlEncoded(query: Query): boolean {
  const type = query.get("encoding-type")?.toLowerCase() || undefined;
  if (type === undefined || type === "url") return type !== undefined;
  throw invalidArgument("Invalid Encoding Method specified in Request: use encoding-type=url");
}

/** Encodes an object key for `encoding-type=url`. */
export function urlEncoded(key: string): string {
  return encodeURIComponent(key).replaceAll("%2F", "/").replaceAll("'", "%27");
}
