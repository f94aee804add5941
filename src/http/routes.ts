import type { IncomingMessage } from "node:http";
import { CaskError } from "../core/errors.ts";

/**
 * What a request needs; docs/access.md explains it. `operate`: the handler calls `authorize`, because
 * the secret may be in the body. `node`: it calls `guard`.
 */
export type Need = "nothing" | "list" | "read" | "inspect" | "write" | "configure" | "operate" | "node";

export interface Route {
  /** The label of the metrics. */
  readonly name: string;
  readonly path: RegExp;
  /** For people; several are separated by commas. */
  readonly shown: string;
  /** GET implies HEAD. */
  readonly methods: Readonly<Record<string, Need>>;
}

/** A bucket, and the name of a file, which is missing in requests for the bucket itself. */
export const FILES_PATH = /^\/files\/([^/]*)(?:\/(.*))?$/s;

/** Every route, with what it needs. Tests compare docs/access.md with this table. */
export const ROUTES: readonly Route[] = [
  { name: "root", path: /^\/$/, shown: "/", methods: { GET: "inspect", POST: "write" } },
  { name: "copies", path: /^\/file\/[^/]+\/copies\/?$/, shown: "/file/<key>/copies/", methods: { GET: "inspect" } },
  {
    name: "file",
    path: /^\/file\/[^/]+\/?$/,
    shown: "/file/<key>/",
    methods: { GET: "read", PUT: "write", DELETE: "operate" },
  },
  { name: "overview", path: /^\/local\/overview\/?$/, shown: "/local/overview/", methods: { POST: "node" } },
  { name: "local", path: /^\/local\/?$/, shown: "/local/", methods: { POST: "node" } },
  { name: "has", path: /^\/local\/has\/?$/, shown: "/local/has/", methods: { POST: "node" } },
  {
    name: "batch",
    path: /^\/local\/(batch|fetch)\/?$/,
    shown: "/local/batch/, /local/fetch/",
    methods: { POST: "node" },
  },
  {
    name: "repair",
    path: /^\/local\/(vouch|digests|keys)\/?$/,
    shown: "/local/vouch/, /local/digests/, /local/keys/",
    methods: { POST: "node" },
  },
  {
    name: "directory",
    path: /^\/local\/(changes|announce|change-file|names|compare-names|placement)\/?$/,
    shown:
      "/local/changes/, /local/announce/, /local/change-file/, /local/names/, /local/compare-names/, /local/placement/",
    methods: { POST: "node" },
  },
  {
    name: "files",
    path: /^\/files\/$/,
    shown: "/files/",
    methods: { GET: "list", POST: "configure", DELETE: "operate" },
  },
  {
    name: "files",
    path: /^\/files\/[^/]+\/?$/,
    shown: "/files/<bucket>/",
    // POST downloads an archive. The forms that change the bucket check their own needs.
    methods: { GET: "read", PUT: "configure", POST: "read" },
  },
  {
    name: "files",
    path: FILES_PATH,
    shown: "/files/<bucket>/<name>",
    methods: { GET: "read", PUT: "write", POST: "write", DELETE: "write" },
  },
  {
    name: "cache",
    path: /^\/cache\//,
    shown: "/cache/<name>",
    // POST asks which artifacts exist, or reports statistics.
    methods: { GET: "read", PUT: "write", POST: "read", DELETE: "write", PROPFIND: "read", OPTIONS: "nothing" },
  },
  { name: "local", path: /^\/local\/[^/]+\/?$/, shown: "/local/<key>/", methods: { GET: "node", PUT: "node" } },
  { name: "heartbeat", path: /^\/heartbeat\/?$/, shown: "/heartbeat/", methods: { POST: "operate" } },
  { name: "drain", path: /^\/drain\/?$/, shown: "/drain/", methods: { POST: "operate" } },
  {
    name: "workers",
    path: /^\/workers\/[^/]+\/[^/]+\/?$/,
    shown: "/workers/<name>/<action>/",
    methods: { POST: "operate" },
  },
  {
    name: "files-found",
    path: /^\/files-found\/?$/,
    shown: "/files-found/",
    methods: { GET: "operate", POST: "operate" },
  },
  { name: "backup", path: /^\/backup\/?$/, shown: "/backup/", methods: { GET: "operate", POST: "operate" } },
  { name: "backup-content", path: /^\/backup\/[^/]+\/?$/, shown: "/backup/<key>/", methods: { GET: "operate" } },
  { name: "backup-state", path: /^\/backup-state\/?$/, shown: "/backup-state/", methods: { POST: "operate" } },
  { name: "keys", path: /^\/keys\/?$/, shown: "/keys/", methods: { GET: "operate", POST: "operate" } },
  { name: "remove-key", path: /^\/keys\/remove\/?$/, shown: "/keys/remove/", methods: { POST: "operate" } },
  { name: "forget", path: /^\/forget\/?$/, shown: "/forget/", methods: { POST: "operate" } },
  { name: "join", path: /^\/join\/?$/, shown: "/join/", methods: { GET: "inspect", POST: "operate" } },
  { name: "upload", path: /^\/upload\/?$/, shown: "/upload/", methods: { GET: "read", POST: "write" } },
  { name: "page", path: /^\/(config|log)\/?$/, shown: "/config/, /log/", methods: { GET: "inspect" } },
  { name: "events", path: /^\/events\/?$/, shown: "/events/", methods: { GET: "inspect" } },
  { name: "assets", path: /^\/assets\/[^/]+$/, shown: "/assets/<name>", methods: { GET: "nothing" } },
  { name: "placement", path: /^\/placement\/?$/, shown: "/placement/", methods: { GET: "inspect", POST: "operate" } },
  { name: "status", path: /^\/status\/?$/, shown: "/status/", methods: { GET: "inspect" } },
  { name: "openapi", path: /^\/openapi\.json$/, shown: "/openapi.json", methods: { GET: "nothing" } },
  { name: "metrics", path: /^\/metrics\/?$/, shown: "/metrics", methods: { GET: "nothing" } },
  { name: "health", path: /^\/(healthz|readyz)\/?$/, shown: "/healthz, /readyz", methods: { GET: "nothing" } },
];

/** Matches a blob's path only in its canonical spelling. express handles all others. */
export const BLOB_PATH = /^\/(file|local)\/(sha1:[0-9a-f]{40})\/?$/;

/** The routes of `BLOB_PATH`, found faster than with `routeAt`. */
export const BLOB_ROUTES = new Map(["file", "local"].map((name) => [name, ROUTES.findLast((r) => r.name === name)]));

/** Requests from clients. Background work waits while there are any. */
export const CLIENT_ROUTES = new Set(["root", "file", "copies", "upload", "files", "cache", "cockatiel", "s3"]);

export function routeAt(path: string): Route | undefined {
  return ROUTES.find((route) => route.path.test(path));
}

/** For the header `Allow`. */
export function methodsOf({ methods }: Route): string {
  return Object.keys(methods)
    .flatMap((method) => (method === "GET" ? ["GET", "HEAD"] : [method]))
    .join(", ");
}

/** Returns the path of a request, without the query. */
export function pathOf({ url }: Pick<IncomingMessage, "url">): string {
  return (url as string).split("?", 1)[0] as string;
}

/** Throws BAD_REQUEST. */
export function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch (error) {
    throw new CaskError("BAD_REQUEST", "the path has invalid percent-encoding", error);
  }
}
