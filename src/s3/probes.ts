import type { IncomingMessage, ServerResponse } from "node:http";
import { pathOf } from "../protocol/routes.ts";
import type { Check, S3Context } from "../serving/context.ts";
import { measure } from "../serving/measure.ts";
import { parseRequest, type S3Request } from "./request.ts";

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
    PROBES.get(path) ?? (path.startsWith(context.s3ApiPath) && PROBES.get(path.slice(context.s3ApiPath.length)));
  if (!probe || (req.method !== "GET" && req.method !== "HEAD") || isForBucketOrObject(context, req)) return false;
  measure(context, "health", req, res);
  // MinIO's way to ask whether the machine may be stopped.
  const isStopping = /[?&]maintenance=true\b/.test(req.url as string);
  // Kubernetes has one probe for all ports of a pod.
  const isForMainPort = probe === "node" && /[?&]port=main\b/.test(req.url as string);
  void context.checkHealth(isForMainPort ? "main port" : probe, isStopping).then(({ status, text }) => {
    const headers = {
      "content-type": "text/plain",
      "content-length": Buffer.byteLength(text) + 1,
      "cache-control": "no-store",
    };
    res.writeHead(status, headers).end(`${text}\n`);
  });
  return true;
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
    const { bucket, key, isInHost } = parseRequest(req, context);
    return isInHost || (key === "" ? objects.buckets.exists(bucket) : objects.current(bucket, key) !== null);
  } catch (error) {
    log.debug({ err: error }, "S3 API: cannot tell whether an object has the path of a health check");
    return false;
  }
}
