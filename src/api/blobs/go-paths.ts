import { posix } from "node:path";
import { BLOB_PATH, pathOf, pathTo, routeAt } from "../../protocol/routes.ts";

const BELOW_BLOB = /^\/file\/([^/]+)\//;

/**
 * Go Cask removes repeated slashes and dot segments from a path, and ignores whatever follows a blob's hash, so links
 * such as `//file/KEY/` and `/file/KEY/photo.jpg` work there. Returns the URL with the blob's own path in such cases,
 * and otherwise as it is. A path that has a route stays, because slashes and dots are part of an object's key.
 */
export function withCanonicalBlobPath(url: string): string {
  if (!url.includes("/file/") || BLOB_PATH.test(url)) return url;
  const path = pathOf({ url });
  const cleaned = posix.normalize(`${path}/`);
  const key = BELOW_BLOB.exec(cleaned)?.[1];
  if (key === undefined || routeAt(path)) return url;
  const query = url.slice(path.length);
  return (routeAt(cleaned) ? cleaned : pathTo("file", key)) + query;
}
