import type { ServerResponse } from "node:http";
import { wantsPage } from "../http/transfer/responses.ts";
import type { S3Context } from "../serving/context.ts";
import type { S3Request } from "./request.ts";

/** Redirects a browser that would only see AccessDenied to the console. Returns whether it did. */
export function redirectToConsole(context: S3Context, request: S3Request, response: ServerResponse): boolean {
  const { http, method, bucket, query } = request;
  if (bucket !== "" || method !== "GET" || query.size > 0 || http.headers.authorization || !wantsPage(http))
    return false;
  const { access, consoleUrl } = context;
  if (consoleUrl === "off" || access.isPublic) return false;
  const url = URL.parse(consoleUrl ?? `${"encrypted" in http.socket ? "https" : "http"}://${http.headers.host ?? ""}`);
  if (!url) return false;
  if (consoleUrl === undefined) url.port = String(context.mainPort());
  response.writeHead(307, { location: url.href, "content-length": 0, "cache-control": "no-store" }).end();
  return true;
}
