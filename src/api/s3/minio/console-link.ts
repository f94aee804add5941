/** The addresses of public objects that people have copied from MinIO's console into pages and databases. */

import { isUtf8 } from "node:buffer";
import type { IncomingMessage } from "node:http";
import { pathOfFile } from "../../schemas/routes.ts";

const LINK = /^\/api\/v1\/buckets\/([a-z0-9][a-z0-9.-]*)\/objects\/download\?(.*)$/s;

/** What the console has written for an object without a version id. */
const NO_VERSION = ["", "null", "undefined"];

/**
 * Returns where such a link leads now, or null for any other request. It looks nothing up, so it reveals nothing, and
 * the new address authorizes the download.
 */
export function locationOfConsoleLink(req: IncomingMessage, s3Port: number | undefined): string | null {
  const [, bucket, search] = LINK.exec(req.url as string) ?? [];
  if (bucket === undefined || (req.method !== "GET" && req.method !== "HEAD")) return null;
  const query = new URLSearchParams(search);
  const name = objectKeyIn(query.get("prefix") ?? "").replace(/^\/+/, "");
  if (name === "") return null;
  const versionId = query.get("version_id") ?? "";
  if (NO_VERSION.includes(versionId)) return pathOfFile({ bucket, name });

  // Only the S3 API serves a version by its id to anonymous clients.
  const hostname = URL.parse(`http://${req.headers.host ?? ""}`)?.hostname;
  if (!hostname || !s3Port) return null;
  return `//${hostname}:${s3Port}/${bucket}/${encodeURIComponent(name)}?${new URLSearchParams({ versionId })}`;
}

/**
 * Older consoles wrote the object key in Base64. Many plain keys are valid Base64 too, but don't decode to a file name.
 */
function objectKeyIn(prefix: string): string {
  const base64 = prefix.replaceAll(" ", "+"); // they did not escape it
  const bytes = Buffer.from(base64, "base64");
  const isEncoded = bytes.toString("base64") === base64 && isUtf8(bytes) && /^\P{Cc}+\.\w+$/u.test(bytes.toString());
  return isEncoded ? bytes.toString() : prefix;
}
