import type { IncomingMessage, ServerResponse } from "node:http";
import { pathOf } from "../protocol/routes.ts";
import type { HttpContext } from "../serving/context.ts";
import { measure } from "../serving/measure.ts";
import { notReadyBecause } from "../serving/status/readiness.ts";
import { parseRequest, type S3Request } from "./request.ts";

/** For each path, a function that returns why the answer is 503, or null. */
const PROBES = new Map<string, (context: HttpContext) => string | null>([
  ["/healthz", () => null],
  ["/readyz", notReadyBecause],
  ["/minio/health/live", () => null],
  ["/minio/health/ready", notReadyBecause],
  ["/minio/health/cluster/read", notReadyBecause],
  ["/minio/health/cluster", (context) => notReadyBecause(context) ?? noQuorumBecause(context, 0)],
]);

const METRICS = /^(v2\/metrics\/(cluster|node|bucket|resource)|metrics\/v3(\/.*)?|prometheus\/metrics)$/;

const SIGNATURE_IN_URL = /[?&](X-Amz-)?Signature=/;

/**
 * Answers the health checks of load balancers, which often know only the port of the S3 API, and those
 * that were written for MinIO. Returns false for other requests.
 */
export function answerProbe(context: HttpContext, req: IncomingMessage, res: ServerResponse): boolean {
  const path = pathOf(req);
  const probe =
    PROBES.get(path) ?? (path.startsWith(context.s3ApiPath) && PROBES.get(path.slice(context.s3ApiPath.length)));
  if (!probe || (req.method !== "GET" && req.method !== "HEAD") || isForFiles(context, req)) return false;
  measure(context, "health", req, res);
  // MinIO's way to ask whether the node may be stopped.
  const isStopping = /[?&]maintenance=true\b/.test(req.url as string);
  const reason = probe(context);
  const needed = reason === null && isStopping ? noQuorumBecause(context, 1) : null;
  const text = `${reason ?? needed ?? "ok"}\n`;
  const headers = {
    "content-type": "text/plain",
    "content-length": Buffer.byteLength(text),
    "cache-control": "no-store",
  };
  res.writeHead(reason ? 503 : needed ? 412 : 200, headers).end(text);
  return true;
}

/** Whether the request is for one of the paths at which Prometheus scrapes MinIO. A bucket `minio` keeps its paths. */
export function asksForMetrics({ files }: HttpContext, { method, bucket, key, isInHost }: S3Request): boolean {
  return bucket === "minio" && method === "GET" && !isInHost && METRICS.test(key) && !files.buckets.exists(bucket);
}

/** The paths of probes are also those of a bucket or a file. */
function isForFiles(context: HttpContext, req: IncomingMessage): boolean {
  if (req.headers.authorization !== undefined || SIGNATURE_IN_URL.test(req.url as string)) return true;
  const { files, log } = context;
  try {
    const { bucket, key, isInHost } = parseRequest(req, context);
    return isInHost || (key === "" ? files.buckets.exists(bucket) : files.current(bucket, key) !== null);
  } catch (error) {
    log.debug({ err: error }, "S3 API: cannot tell whether a file has the path of a health check");
    return false;
  }
}

/** `lessCount`: nodes that are about to stop. */
function noQuorumBecause({ cluster }: HttpContext, lessCount: number): string | null {
  const { nodes, writeQuorum } = cluster.view();
  const count = nodes.filter(({ live, writeable }) => live && writeable).length - lessCount;
  return count >= writeQuorum ? null : `uploads need ${writeQuorum} nodes (CASK_WRITE_QUORUM), and would have ${count}`;
}
