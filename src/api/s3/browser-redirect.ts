import type { IncomingMessage, ServerResponse } from "node:http";
import { wantsPage } from "../http/transfer/responses.ts";
import type { S3Context } from "../serving/context.ts";
import type { S3Request } from "./request.ts";

/** Where MinIO's built-in browser was, below `/minio/`. */
const MINIO_PAGES = ["", "index.html", "login"];

/** Redirects a browser that would only see AccessDenied to the console. Returns whether it did. */
export function redirectToConsole(context: S3Context, request: S3Request, response: ServerResponse): boolean {
  const { http, method, query } = request;
  if ((method !== "GET" && method !== "HEAD") || query.size > 0 || http.headers.authorization) return false;
  if (!isStartPage(context, request) || !isNavigation(http)) return false;
  const { access, consoleUrl } = context;
  if (consoleUrl === "off" || access.isPublic) return false;
  const url = URL.parse(consoleUrl ?? `${"encrypted" in http.socket ? "https" : "http"}://${http.headers.host ?? ""}`);
  if (!url) return false;
  if (consoleUrl === undefined) url.port = String(context.mainPort());
  response.writeHead(307, { location: url.href, "content-length": 0, "cache-control": "no-store" }).end();
  return true;
}

/** Whether the path is a start page of MinIO's browser. A bucket named `minio` takes precedence. */
function isStartPage({ objects }: S3Context, { bucket, key, isInHost }: S3Request): boolean {
  if (bucket !== "minio") return bucket === "";
  return !isInHost && MINIO_PAGES.includes(key) && !objects.buckets.isKnown(bucket);
}

/** Health checks written for MinIO pose as a browser by their user agent alone. Scripts in a page send `Origin`. */
function isNavigation(http: IncomingMessage): boolean {
  return wantsPage(http) || (!http.headers.origin && /^Mozilla/.test(http.headers["user-agent"] ?? ""));
}
