import type { IncomingMessage, RequestListener } from "node:http";
import { pathOf, routeAt } from "../schemas/routes.ts";
import type { S3Context } from "../serving/context.ts";
import { measure } from "../serving/measure.ts";
import { invalidArgument } from "./errors.ts";
import { sendS3Error } from "./handler.ts";
import { locationOfConsoleLink } from "./minio/console-link.ts";
import { answerMainPortProbe } from "./probes.ts";

/**
 * Answers what arrives at the main port but was written for another: health checks, MinIO's links, and misdirected
 * clients.
 */
export function withS3Answers(
  context: S3Context,
  s3Port: number | undefined,
  handler: RequestListener,
): RequestListener {
  return (req, res) => {
    if (answerMainPortProbe(context, req, res)) return;
    const location = locationOfConsoleLink(req, s3Port);
    if (location !== null) {
      measure(context, "other", req, res);
      res.writeHead(302, { location, "content-length": 0 }).end();
      return;
    }
    if (!isFromS3Client(req)) return handler(req, res);
    measure(context, "other", req, res);
    sendS3Error(context, req, res, invalidArgument(`this is the main port. ${directionsTo(s3Port)}`));
  };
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
