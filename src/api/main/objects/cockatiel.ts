import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { SharedRun } from "../../../core/async/shared-run.ts";
import { CaskError } from "../../../core/errors.ts";
import { COCKATIEL_BUCKET } from "../../../model/metadata/object-version.ts";
import type { MetadataStatus } from "../../../model/objects/objects.ts";
import { changeBy, FOR_WHOLE_KEYS } from "../../access/route-questions.ts";
import { closeSignal, sendError, sendJson } from "../../http/transfer/responses.ts";
import { rawUpload } from "../../http/transfer/upload.ts";
import { decodePath, pathOf } from "../../schemas/routes.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import { countUpload, measure } from "../../serving/measure.ts";
import { checkNow } from "../../serving/write-conditions.ts";
import { sendObject } from "./objects.ts";

/** Objects never change, so clients may keep them for a year. */
const CACHE_CONTROL = "max-age=31536000";

const METHODS = ["GET", "HEAD", "PUT", "DELETE"];

/** The HTTP API of Cockatiel, a replicated store for uploads of web applications. */
export function cockatielHandler(context: ObjectApiContext): RequestListener {
  return (req, res) => {
    measure(context, "cockatiel", req, res);
    res.setHeader("cache-control", "no-store"); // A download replaces this.
    const answering = answer(context, req, res);
    (req.method === "PUT" ? countUpload(context, answering) : answering).catch((error: unknown) =>
      sendError(req, res, error, context),
    );
  };
}

async function answer(context: ObjectApiContext, req: IncomingMessage, res: ServerResponse): Promise<void> {
  const isRead = req.method === "GET" || req.method === "HEAD";
  const action = isRead ? "s3:GetObject" : changeBy(req);
  const questionAbout = (scope: string) => ({ action, bucket: COCKATIEL_BUCKET, scope, ...FOR_WHOLE_KEYS }) as const;
  const check = (scope: string) => context.access.check(req, questionAbout(scope));
  const name = decodePath(pathOf(req).slice(1));
  await context.access.prepare(COCKATIEL_BUCKET);
  check(name);
  if (isRead && name === "_status") return sendJson(res, 200, await statusOf(context));
  const exchange = { context, req, res };
  if (isRead) {
    return sendObject(exchange, await context.uniqueObjects.find(name), {
      headers: { "cache-control": CACHE_CONTROL },
      isPublic: () => context.access.mayEverybody(req, questionAbout(name)),
    });
  }
  await checkNow(context.objects, { bucket: COCKATIEL_BUCKET, name }, req.headers); // a name keeps its content
  if (req.method === "PUT") return putObject(exchange, name, check);
  if (req.method === "DELETE") {
    await context.uniqueObjects.remove(name, context.access.keyFor(req)?.name);
    return void res.writeHead(200, { "content-length": 0 }).end();
  }
  res.setHeader("allow", METHODS.join(", "));
  throw new CaskError("BAD_METHOD", `objects support ${METHODS.join(", ")}, not ${req.method}`);
}

async function putObject(
  { context, req, res }: ObjectExchange,
  name: string,
  check: (name: string) => void,
): Promise<void> {
  const body = rawUpload(req, context);
  const sha1 = req.headers["x-content-sha1"]?.toString().toLowerCase();
  const stored = await context.uniqueObjects.put(name, sha1, body, closeSignal(res), {
    check,
    uploader: context.access.keyFor(req)?.name,
  });
  const { version, isNew, copies, replicas, wanted } = stored;
  noteForAudit(req, { name: version.name });
  const headers = {
    location: `/${version.name.split("/").map(encodeURIComponent).join("/")}`,
    "x-cask-copies": `${Math.min(copies, replicas)}/${wanted}`,
    "content-length": 0,
  };
  res.writeHead(isNew ? 201 : 302, headers).end();
}

/** Counting may take long, so concurrent requests to a node share one run. */
const countings = new WeakMap<MetadataStatus, SharedRun<Awaited<ReturnType<MetadataStatus["missingChanges"]>>>>();

/** The number of changes that each other node lacks. */
async function statusOf({ objects: { metadataStatus } }: ObjectApiContext) {
  const counting =
    countings.get(metadataStatus) ?? new SharedRun(() => metadataStatus.missingChanges(COCKATIEL_BUCKET));
  countings.set(metadataStatus, counting);
  const queues = (await counting.run()).map(({ baseUrl, count }) => [baseUrl, { length: count }]);
  return { queues: Object.fromEntries(queues) };
}
