import type { IncomingMessage, ServerResponse } from "node:http";
import { methodsOf, pathOf, routeAt } from "../schemas/routes.ts";
import type { Check, S3Context } from "../serving/context.ts";
import { measure } from "../serving/measure.ts";
import { isAmbiguous, parseWithKnownBuckets } from "./localhost.ts";
import type { S3Request } from "./request.ts";

/** For each path, what must work for an answer of 200. */
const PROBES = new Map<string, Check>([
  ["/healthz", "process"],
  ["/readyz", "node"],
  ["/minio/health/live", "process"],
  ["/minio/health/ready", "node"],
  ["/minio/health/cluster/read", "downloads"],
  ["/minio/health/cluster", "uploads"],
]);

const METRICS = /^(v2\/metrics\/(cluster|node|bucket|resource)|metrics\/v3(\/.*)?|prometheus\/metrics)$/;

const SIGNATURE_IN_URL = /[?&](X-Amz-)?Signature=/;

/**
 * Answers the health checks of load balancers, which often know only the port of the S3 API, and those
 * that were written for MinIO. Returns false for other requests.
 */
export function answerProbe(context: S3Context, req: IncomingMessage, res: ServerResponse): boolean {
  const path = pathOf(req);
  const probe =
    probeOf(req, path) ?? (path.startsWith(context.s3ApiPath) && probeOf(req, path.slice(context.s3ApiPath.length)));
  if (!probe || isForBucketOrObject(context, req)) return false;
  // Kubernetes has one probe for all ports of a pod.
  const isForMainPort = probe === "node" && /[?&]port=main\b/.test(req.url as string);
  sendHealth(context, req, res, isForMainPort ? "main port" : probe);
  return true;
}

/** Like `answerProbe`, for the health checks that no route of the main port answers. */
export function answerMainPortProbe(context: S3Context, req: IncomingMessage, res: ServerResponse): boolean {
  if (req.method !== "OPTIONS" && !req.url?.startsWith("/minio/")) return false;
  const probe = probeOf(req, pathOf(req));
  if (!probe) return false;
  const route = routeAt(pathOf(req));
  if (route) res.setHeader("allow", methodsOf(route));
  sendHealth(context, req, res, probe === "node" ? "main port" : probe);
  return true;
}

/** HAProxy checks with OPTIONS, by default at `/`. Unlike a CORS preflight, such a request has no Origin. */
function probeOf({ method, headers }: IncomingMessage, path: string): Check | undefined {
  if (method === "GET" || method === "HEAD") return PROBES.get(path);
  if (method !== "OPTIONS" || headers.origin !== undefined) return undefined;
  return path === "/" ? "node" : PROBES.get(path);
}

function sendHealth(context: S3Context, req: IncomingMessage, res: ServerResponse, check: Check): void {
  measure(context, "health", req, res);
  // MinIO's way to ask whether the machine may be stopped.
  const isStopping = /[?&]maintenance=true\b/.test(req.url as string);
  void context.checkHealth(check, isStopping).then(({ status, text }) => {
    const headers = {
      "content-type": "text/plain",
      "content-length": Buffer.byteLength(text) + 1,
      "cache-control": "no-store",
    };
    res.writeHead(status, headers).end(`${text}\n`);
  });
}

/** Whether the request is for one of MinIO's Prometheus paths. A bucket named `minio` takes precedence. */
export function asksForMetrics({ objects }: S3Context, { method, bucket, key, isInHost }: S3Request): boolean {
  return bucket === "minio" && method === "GET" && !isInHost && METRICS.test(key) && !objects.buckets.isKnown(bucket);
}

/** Whether a request with a probe's path is meant for a bucket or an object of that name. */
function isForBucketOrObject(context: S3Context, req: IncomingMessage): boolean {
  if (req.headers.authorization !== undefined || SIGNATURE_IN_URL.test(req.url as string)) return true;
  const { objects, log } = context;
  try {
    const request = parseWithKnownBuckets(context, req);
    const { bucket, key, isInHost } = request;
    if (bucket === "") return false;
    // Below localhost, a name that is no bucket may be the endpoint itself.
    if (isAmbiguous(context, request) && key.startsWith("minio/")) return objects.buckets.isKnown(bucket);
    return isInHost || (key === "" ? objects.buckets.exists(bucket) : objects.findUnguarded(bucket, key) !== null);
  } catch (error) {
    log.debug({ err: error }, "S3 API: cannot tell whether an object has the path of a health check");
    return false;
  }
}
