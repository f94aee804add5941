import type { IncomingMessage } from "node:http";
import { COMMANDS } from "../../../../src/api/s3/admin/commands.ts";
import { operationOf } from "../../../../src/api/s3/dispatch.ts";
import { OPERATIONS as S3_OPERATIONS } from "../../../../src/api/s3/operations.ts";
import { isForm } from "../../../../src/api/s3/post-object.ts";
import { parseRequest } from "../../../../src/api/s3/request.ts";
import { pathOf, ROUTES, routeAt } from "../../../../src/api/schemas/routes.ts";
import type { Request } from "../lagging/endpoint.ts";
import { WALL_START_MS } from "../sim-clock.ts";
import { Fixture } from "./fixture.ts";
import { OPERATIONS } from "./pairs.ts";

const READ_METHODS = ["GET", "HEAD", "OPTIONS", "PROPFIND"];
const ADMIN_PREFIX = "/minio/admin/v3/";

/** The entries of the tables that have no case, by the reason for that. */
export const WITHOUT_CASE: Readonly<Record<string, readonly string[]>> = {
  "It concerns a blob. Blobs are named by their content, so two requests can't store different ones under one name.": [
    "POST /",
    "PUT /file/<key>/",
    "DELETE /file/<key>/",
    "POST /upload/",
    "POST /backup/missing/",
    "PUT /backup/<key>/",
  ],
  "The campaign clean-up judges it beside uploads.": [
    "POST /blobs/clean-up/",
    "POST /blobs/clean-up/delete/",
    "POST /blobs/clean-up/keep/",
  ],
  "It operates the cluster, and changes no object, bucket or access key.": [
    "POST /heartbeat/",
    "POST /webhooks/",
    "POST /drain/",
    "POST /retire/",
    "POST /workers/<name>/<action>/",
    "POST /backup-state/",
    "POST /forget/",
    "POST /join/",
    "POST /placement/",
    "POST /login/",
    "POST /logout/",
  ],
  "The build cache is not linearizable, as docs/consistency.md says.": [
    "PUT /cache/<name>",
    "POST /cache/<name>",
    "DELETE /cache/<name>",
  ],
  "It is one step of a restore, an import or a recovery, which take many requests and are not atomic.": [
    "POST /backup/",
    "POST /import/",
    "POST /files-found/",
    "DELETE /files-found/",
  ],
  "It purges the history of all buckets, and so of all other trials. The judge for the past covers it.": [
    "DELETE /files/",
  ],
  "Its answer is encrypted in a thread, in real time, so no seed would replay. It calls what /keys/ calls.": [
    "admin PUT add-service-account",
    "admin POST idp/builtin/policy/attach",
    "admin POST idp/builtin/policy/detach",
  ],
};

/** Lists what clients can send to change something, from the tables of S3, the HTTP API and MinIO's admin API. */
export function changingEntries(): string[] {
  const isChange = (line: string) => !READ_METHODS.includes(line.split(" ")[0] as string);
  const ofS3 = S3_OPERATIONS.filter(({ request }) => isChange(request)).map(({ name }) => name);
  const ofRoutes = ROUTES.flatMap(({ at, methods }) =>
    Object.entries(methods)
      .filter(([method, need]) => isChange(method) && need !== "node")
      .map(([method]) => `${method} ${at[0]}`),
  );
  const ofAdmin = Object.keys(COMMANDS).filter(isChange);
  return [...ofS3, ...ofRoutes, ...ofAdmin.map((command) => `admin ${command}`)];
}

/** Lists the entries to which the product dispatches the judge's requests. */
export function entriesWithCase(): string[] {
  const fixture = new Fixture("bucket", WALL_START_MS);
  return OPERATIONS.flatMap((operation) => ("request" in operation ? entryOf(operation.request(fixture, "a")) : []));
}

function entryOf({ port, method, path: url, headers }: Request): string {
  const path = pathOf({ url });
  if (port === "main") return `${method} ${routeAt(path)?.at[0]}`;
  if (path.startsWith(ADMIN_PREFIX)) return `admin ${method} ${path.slice(ADMIN_PREFIX.length)}`;
  const request = parseRequest({ method, url, headers } as IncomingMessage, { hosts: [], s3ApiPath: "" });
  return isForm(request) ? "PostObject" : operationOf(request).name;
}
