import type { IncomingMessage } from "node:http";
import { CaskError } from "../../core/errors.ts";
import { PATH } from "../../dht/peer/protocol.ts";

/**
 * What a request needs; docs/http.md explains it. `operate`: the handler calls `authorize`, because
 * the secret may be in the body. `node`: it calls `guard`. `add`: it stores through `access/add-only.ts`.
 * `access/route-questions.ts` turns the others into the actions of policies.
 */
export type Need = "nothing" | "list" | "read" | "inspect" | "add" | "write" | "configure" | "operate" | "node";

export interface Route {
  /** The route's label in the metrics. */
  readonly name: string;
  readonly path: RegExp;
  /** The route's paths, as documents show them. */
  readonly at: readonly string[];
  /** What each method requires. GET implies HEAD. */
  readonly methods: Readonly<Record<string, Need>>;
}

/** Captures the bucket and the object key. Requests for the bucket itself have no key. */
export const FILES_PATH = /^\/files\/([^/]*)(?:\/(.*))?$/s;

/** `name` is the key of the row, and `path` follows from `at`, unless they are given. */
type Row = Pick<Route, "at" | "methods"> & Partial<Route>;

/**
 * Every route, with what it needs: for express, metrics, authorization, OpenAPI and `Allow`. The first row that matches
 * counts. Tests compare docs/http.md with this table.
 */
const TABLE = {
  // Clients add a slash to a base URL that ends with one.
  root: { at: ["/"], methods: { GET: "inspect", POST: "write" }, path: /^\/\/?$/ },
  copies: { at: ["/file/<key>/copies/"], methods: { GET: "inspect" } },
  file: { at: ["/file/<key>/"], methods: { GET: "read", PUT: "write", DELETE: "operate" } },
  share: { at: ["/share/<key>/"], methods: { GET: "read" } },
  overview: { at: [PATH.overview, PATH.action], methods: { POST: "node" } },
  local: { at: [PATH.local], methods: { POST: "node" } },
  has: { at: [PATH.has, PATH.describe, PATH.uploads], methods: { POST: "node" } },
  batch: { at: [PATH.batch, PATH.fetch], methods: { POST: "node" } },
  repair: { at: [PATH.vouch, PATH.digests, PATH.keys, PATH.cleanUp], methods: { POST: "node" } },
  directory: {
    at: [PATH.changes, PATH.announce, PATH.changeFile, PATH.names, PATH.compareMetadata, PATH.encryption, PATH.table],
    methods: { POST: "node" },
  },
  buckets: {
    at: ["/files/"],
    methods: { GET: "list", POST: "configure", DELETE: "operate" },
    name: "files",
    path: /^\/files\/$/,
  },
  // POST downloads an archive. An access key for a prefix passes `read`, so each handler checks what it shows or
  // changes.
  bucket: { at: ["/files/<bucket>/"], methods: { GET: "read", PUT: "configure", POST: "read" }, name: "files" },
  files: {
    at: ["/files/<bucket>/<name>"],
    methods: { GET: "read", PUT: "add", POST: "add", DELETE: "write" },
    path: FILES_PATH,
  },
  // POST asks which artifacts exist, or reports statistics.
  cache: {
    at: ["/cache/<name>"],
    methods: { GET: "read", PUT: "write", POST: "read", DELETE: "write", PROPFIND: "read", OPTIONS: "nothing" },
    path: /^\/cache\//,
  },
  replica: { at: ["/local/<key>/"], methods: { GET: "node", PUT: "node", DELETE: "node" }, name: "local" },
  heartbeat: { at: [PATH.heartbeat], methods: { POST: "operate" } },
  webhooks: { at: ["/webhooks/"], methods: { GET: "inspect", POST: "operate" } },
  drain: { at: ["/drain/"], methods: { POST: "operate" } },
  retire: { at: ["/retire/"], methods: { POST: "operate" } },
  workers: { at: ["/workers/<name>/<action>/"], methods: { POST: "operate" } },
  "files-found": { at: ["/files-found/"], methods: { GET: "operate", POST: "operate", DELETE: "operate" } },
  "files-lost": { at: ["/files-lost/"], methods: { GET: "operate" } },
  blobs: { at: ["/blobs/"], methods: { GET: "operate" } },
  "clean-up": { at: ["/blobs/clean-up/"], methods: { POST: "operate" } },
  "clean-up-delete": { at: ["/blobs/clean-up/delete/"], methods: { POST: "operate" } },
  "clean-up-keep": { at: ["/blobs/clean-up/keep/"], methods: { POST: "operate" } },
  verify: { at: ["/verify/"], methods: { GET: "operate" } },
  encryption: { at: ["/encryption/"], methods: { POST: "operate" } },
  backup: { at: ["/backup/"], methods: { GET: "operate", POST: "operate" } },
  "blobs-missing": { at: ["/backup/missing/"], methods: { POST: "operate" } },
  "backup-content": { at: ["/backup/<key>/"], methods: { GET: "operate", PUT: "operate" } },
  "backup-state": { at: ["/backup-state/"], methods: { GET: "operate", POST: "operate" } },
  import: { at: ["/import/"], methods: { POST: "operate" } },
  keys: { at: ["/keys/"], methods: { GET: "operate", POST: "operate" } },
  "remove-key": { at: ["/keys/remove/"], methods: { POST: "operate" } },
  "change-key": { at: ["/keys/change/"], methods: { POST: "operate" } },
  "key-can": { at: ["/keys/can/"], methods: { GET: "operate" } },
  policies: { at: ["/policies/"], methods: { GET: "operate", POST: "operate" } },
  "remove-policy": { at: ["/policies/remove/"], methods: { POST: "operate" } },
  forget: { at: [PATH.forget], methods: { POST: "operate" } },
  join: { at: ["/join/"], methods: { GET: "inspect", POST: "operate" } },
  upload: { at: ["/upload/"], methods: { GET: "read", POST: "write" } },
  config: { at: ["/config/"], methods: { GET: "inspect" }, name: "page" },
  log: { at: ["/log/"], methods: { GET: "inspect" }, name: "page" },
  events: { at: ["/events/"], methods: { GET: "inspect" } },
  login: { at: ["/login/"], methods: { GET: "nothing", POST: "nothing" }, name: "page" },
  logout: { at: ["/logout/"], methods: { GET: "nothing", POST: "nothing" }, name: "page" },
  assets: { at: ["/assets/<name>"], methods: { GET: "nothing" } },
  placement: { at: ["/placement/"], methods: { GET: "inspect", POST: "operate" } },
  status: { at: ["/status/"], methods: { GET: "inspect" } },
  usage: { at: ["/usage/"], methods: { GET: "list" } },
  openapi: { at: ["/openapi.json"], methods: { GET: "nothing" } },
  metrics: { at: ["/metrics"], methods: { GET: "nothing" } },
  healthz: { at: ["/healthz"], methods: { GET: "nothing" }, name: "health" },
  readyz: { at: ["/readyz"], methods: { GET: "nothing" }, name: "health" },
} as const satisfies Record<string, Row>;

export const ROUTES: readonly Route[] = Object.entries<Row>(TABLE).map(([name, row]) => {
  const patterns = row.at.map((path) => spelled(path, "[^/]+").replaceAll(".", "\\."));
  return { name, path: new RegExp(`^(?:${patterns.join("|")})/?$`), ...row };
});

export function expressPath(route: keyof typeof TABLE): string {
  return spelled(TABLE[route].at[0], ":$1");
}

/** The path for links, forms and the command line. `values` replace its parameters in their order. */
export function pathTo(route: keyof typeof TABLE, ...values: string[]): string {
  return TABLE[route].at[0].replaceAll(/<\w+>/g, () => values.shift() as string);
}

/**
 * Returns an object's URL path. Slashes stay unencoded, so that a download is named after the last segment, unless
 * browsers would normalize the path.
 */
export function pathOfFile({ bucket, name }: { readonly bucket: string; readonly name: string }): string {
  const parts = name.split("/").map(encodeURIComponent);
  return `${pathTo("bucket", bucket)}${parts.join(parts.some((part) => /^\.{0,2}$/.test(part)) ? "%2F" : "/")}`;
}

/** Returns a route's path in OpenAPI's notation. Only the paths of folders end with a slash. */
export function openApiPath(route: keyof typeof TABLE): string {
  return spelled(TABLE[route].at[0], "{$1}") + (route === "buckets" || route === "bucket" ? "/" : "");
}

/** Returns a path without the last slash, and with another spelling of `<parameter>`. */
function spelled(path: string, parameter: string): string {
  return path.replace(/(?<=.)\/$/, "").replaceAll(/<(\w+)>/g, parameter);
}

/** Requests from clients. Background work waits while there are any. */
export const CLIENT_ROUTES = new Set([
  "root",
  "file",
  "copies",
  "share",
  "upload",
  "files",
  "cache",
  "cockatiel",
  "s3",
]);

export function routeAt(path: string): Route | undefined {
  return ROUTES.find((route) => route.path.test(path));
}

/** Returns undefined if the route does not support the method. */
export function needOf({ methods }: Route, { method = "" }: Pick<IncomingMessage, "method">): Need | undefined {
  return methods[method === "HEAD" ? "GET" : method];
}

/** Returns the value of the `Allow` header. */
export function methodsOf({ methods }: Route): string {
  return Object.keys(methods)
    .flatMap((method) => (method === "GET" ? ["GET", "HEAD"] : [method]))
    .join(", ");
}

/** Returns the path of a request, without the query. */
export function pathOf({ url }: Pick<IncomingMessage, "url">): string {
  return (url as string).split("?", 1)[0] as string;
}

/** Decodes percent-encoding. Throws BAD_REQUEST if it is invalid. */
export function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch (error) {
    throw new CaskError("BAD_REQUEST", "the path has invalid percent-encoding", error);
  }
}
