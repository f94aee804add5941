import type { IncomingMessage } from "node:http";
import { posix } from "node:path";
import { unescape as decoded } from "node:querystring";
import { passiveTypeOf } from "../../../core/content-type.ts";
import { pathOf, pathTo, routeAt } from "../../schemas/routes.ts";

const BLOB_PATH = /^\/file\/sha1:[0-9a-f]{40}\/?$/;

const BELOW_BLOB = /^\/file\/([^/]+)\/(.*)$/s;

const FILE_NAME = Symbol("the name after a blob's hash");

type Download = Pick<IncomingMessage, "url"> & { [FILE_NAME]?: string };

/**
 * Go Cask removes repeated slashes and dot segments from a path, and accepts any name after a blob's hash, so links
 * such as `//file/KEY/` and `/file/KEY/photo.jpg` work there. In such cases, this gives the request the blob's own
 * path. A path that has a route stays, because slashes and dots are part of an object's key.
 */
export function canonicalizeBlobPath(req: Download): void {
  const url = req.url as string;
  if (!url.includes("/file/") || BLOB_PATH.test(url)) return;
  const path = pathOf(req);
  const cleaned = posix.normalize(`${path}/`);
  const [, key, rest = ""] = BELOW_BLOB.exec(cleaned) ?? [];
  if (key === undefined || routeAt(path)) return;
  const query = url.slice(path.length);
  req.url = (routeAt(cleaned) ? cleaned : pathTo("file", key)) + query;
  req[FILE_NAME] = decoded(posix.basename(rest));
}

/** Returns the content type for the name that `canonicalizeBlobPath` has removed, or null. */
export function typeFromBlobPath(req: Download): string | null {
  const name = req[FILE_NAME];
  return name ? passiveTypeOf(name) : null;
}
