/** Compares the probes and jobs with the tables of routes, so that a new route can't stay unmeasured. */

import { COMMANDS } from "../../../src/api/s3/admin/commands.ts";
import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import { ROUTES, routeAt } from "../../../src/api/schemas/routes.ts";
import { PATH } from "../../../src/dht/peer/protocol.ts";
import { HTTP_PROBES } from "./http-probes.ts";
import { BACKGROUND_JOBS, LONG_REQUESTS } from "./jobs.ts";
import { ADMIN_PATH, S3_PROBES } from "./s3-probes.ts";
import type { Call } from "./server.ts";

/** These POST routes need a second node or a webhook. */
export const OUT_OF_REACH = [
  ...[PATH.changes, PATH.announce, PATH.changeFile, PATH.names, PATH.batch, PATH.fetch],
  ...[PATH.heartbeat, PATH.forget, "/join/", "/retire/", "/placement/", "/webhooks/"],
];

export function unmeasuredRoutes(): string[] {
  const calls = [...S3_PROBES, ...HTTP_PROBES, ...LONG_REQUESTS, ...Object.values(BACKGROUND_JOBS).flat()];
  const covered = new Set([...calls.map(routeOf), ...OUT_OF_REACH.map((path) => `POST ${path}`)]);
  const httpRoutes = ROUTES.flatMap(({ at, methods }) =>
    Object.keys(methods).flatMap((method) => at.map((path) => `${method} ${path}`)),
  );
  const all = [...httpRoutes, ...OPERATIONS.map(({ name }) => name), ...Object.keys(COMMANDS)];
  return all.filter((route) => !covered.has(route));
}

/** Returns the row of the tables that answers a call. */
export function routeOf({ api, line, headers = {} }: Call): string | undefined {
  const [method, path = "", query] = line.split(/[ ?]/);
  if (api !== "s3") {
    const paths = routeAt(path)?.at ?? [];
    return `${method} ${paths.includes(path) ? path : paths[0]}`;
  }
  if (path.startsWith(ADMIN_PATH)) return `${method} ${path.slice(ADMIN_PATH.length)}`;

  const depth = path.split("/").filter((segment) => segment !== "").length;
  const plain = `${method} ${["/", "/bucket"][depth] ?? "/bucket/key"}`;
  const [subresource] = new URLSearchParams(query).keys();
  const isCopy = "x-amz-copy-source" in headers;
  const operationFor = (wanted: string) =>
    OPERATIONS.find(({ name, request }) => request === wanted && name.includes("Copy") === isCopy);
  return (operationFor(`${plain}?${subresource}`) ?? operationFor(plain))?.name;
}
