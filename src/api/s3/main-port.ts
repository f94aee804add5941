import type { IncomingMessage, ServerResponse } from "node:http";
import { pathOf, routeAt } from "../schemas/routes.ts";
import type { S3Context } from "../serving/context.ts";
import { measure } from "../serving/measure.ts";
import { invalidArgument } from "./errors.ts";
import { sendS3Error } from "./handler.ts";
import { locationOfConsoleLink } from "./minio/console-link.ts";
import { answerMainPortProbe } from "./probes.ts";

/**
 * Answers what arrives at the main port but was written for another: health checks, MinIO's links, and misdirected
 * clients. Returns false for all other requests.
 */
export function answerMisdirected(
  context: S3Context,
  s3Port: number | undefined,
  req: IncomingMessage,
  res: ServerResponse,
): boolean {
  if (answerMainPortProbe(context, req, res)) return true;
  const location = locationOfConsoleLink(req, s3Port);
  if (location === null && !isFromS3Client(req)) return false;
  measure(context, "other", req, res);
  if (location !== null) res.writeHead(302, { location, "content-length": 0 }).end();
  else sendS3Error(context, req, res, invalidArgument(`this is the main port. ${directionsTo(s3Port)}`));
  return true;
}

function directionsTo(s3Port: number | undefined): string {
  if (s3Port === undefined) return "Set CASK_S3_API_PORT to switch the S3 API on, and send S3 requests there";
  return `Send S3 requests to the S3 port${s3Port === 0 ? "" : `, which is ${s3Port} on the server`}`;
}

/** The routes of the main port ignore a signature, except for `GET /`, which is also ListBuckets. */
function isFromS3Client(req: IncomingMessage): boolean {
  if (!req.headers.authorization?.startsWith("AWS") && !req.url?.includes("X-Amz-Signature=")) return false;
  const path = pathOf(req);
  return path === "/" ? req.method === "GET" : routeAt(path) === undefined;
}
