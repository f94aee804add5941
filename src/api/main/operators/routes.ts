import { type Request, type Response, Router } from "express";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { type NeighborAddress, readNeighbor } from "../../../dht/cluster/neighbor-address.ts";
import { parseNodeId } from "../../../dht/peer/protocol.ts";
import { idOf, parseTable } from "../../../dht/placement/table.ts";
import { forgottenPage } from "../../console/dashboard/operations.ts";
import { joinedPage } from "../../console/forms.ts";
import { placementPage } from "../../console/placement-page.ts";
import { sendPage } from "../../console/routes.ts";
import { assertKnown, closeSignal, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import { expressPath, pathTo } from "../../schemas/routes.ts";
import { authorize, authorizeNode } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { placementJson } from "../../status/placement.ts";
import { doubtAboutNames, notReadyBecause } from "../../status/readiness.ts";
import { blamingDrive, takeConclusiveSnapshot } from "../../status/snapshot.ts";
import { statusJson } from "../../status/status.ts";
import { statusOfAll } from "../../status/status-of-all.ts";
import { takeSurvey } from "../../status/survey.ts";
import { answerHeartbeat } from "../nodes/heartbeat.ts";
import { blobAdminRoutes } from "./blobs.ts";
import { answerEncryption } from "./encryption.ts";
import { importRoutes } from "./import/routes.ts";
import { keyRoutes } from "./keys.ts";
import { answerLost } from "./lost-objects.ts";
import { openApi } from "./openapi.ts";
import { fields, operation } from "./operation.ts";
import { answerOrphans } from "./orphans.ts";
import { policyRoutes } from "./policies.ts";
import { capacityRefusal, doubtAboutDrain, refusalToDrain, retireMachine } from "./retire.ts";
import { answerUsage } from "./usage.ts";
import { answerVerify } from "./verify.ts";
import { webhookRoutes } from "./webhooks.ts";

/** Routes for members and operators. Those that change something require the cluster secret. */
export function adminRoutes(context: OperatorContext): Router {
  const router = Router();
  router.post(expressPath("heartbeat"), (req, res) => heartbeat(context, req, res));
  router.post(expressPath("join"), (req, res) => join(context, req, res));
  router.post(expressPath("forget"), (req, res) => forget(context, req, res));
  router.post(expressPath("drain"), (req, res) => drain(context, req, res));
  router.post(expressPath("retire"), (req, res) => retire(context, req, res));
  router.get(expressPath("files-found"), (req, res) => found(context, req, res, {}));
  router.delete(expressPath("files-found"), (req, res) => found(context, req, res, {}));
  router.post(expressPath("files-found"), async (req, res) => found(context, req, res, await fields(context, req)));
  router.get(expressPath("files-lost"), (req, res) => answerLost(context, req, res));
  router.get(expressPath("verify"), (req, res) => answerVerify(context, req, res));
  router.post(expressPath("encryption"), (req, res) => answerEncryption(context, req, res));
  router.post(expressPath("workers"), (req, res) => switchWorker(context, req, res));
  router.get(expressPath("placement"), async (req, res) => {
    const shown = await placementJson(context);
    if (req.accepts(["json", "html"]) !== "html") sendJson(res, 200, shown);
    else sendPage(context, res, { path: pathTo("placement"), title: "Placement", body: placementPage(shown) });
  });
  router.post(expressPath("placement"), (req, res) => changeTable(context, req, res));
  router.get(expressPath("status"), async (req, res) => {
    if (req.query["notices"] === undefined) {
      return sendJson(res, 200, await blamingDrive(context, () => statusJson(context)));
    }
    sendJson(res, 200, statusOfAll(await takeConclusiveSnapshot(context, parseWaitedMs(req.query["waited_ms"]))));
  });
  router.get(expressPath("usage"), (req, res) => answerUsage(context, req, res));
  router.get(expressPath("openapi"), (_req, res) => sendJson(res, 200, openApi(context.version)));
  router.get(expressPath("metrics"), (req, res) => context.sendMetrics(req, res));
  router.get(expressPath("healthz"), (_req, res) => void res.type("text/plain").send("ok\n"));
  router.get(expressPath("readyz"), (_req, res) => readyz(context, res));
  router.use(
    importRoutes(context),
    blobAdminRoutes(context),
    webhookRoutes(context),
    keyRoutes(context),
    policyRoutes(context),
  );
  return router;
}

function parseWaitedMs(given: unknown): number | undefined {
  if (given === undefined) return undefined;
  if (typeof given === "string" && /^\d{1,15}$/.test(given)) return Number(given);
  throw new CaskError("BAD_REQUEST", "waited_ms: expected a whole number of milliseconds");
}

function readyz(context: OperatorContext, res: Response): void {
  const reason = notReadyBecause(context, "main");
  const doubt = doubtAboutNames(context.objects.status());
  res
    .status(reason === null ? 200 : 503)
    .type("text/plain")
    .send(`${reason ?? "ready"}\n${doubt === null ? "" : `${doubt}\n`}`);
}

async function heartbeat(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const json = await fields(context, req);
  authorizeNode(context, req, json);
  await answerHeartbeat(context, json, res);
}

/** Joins the node in the field `url`, and all members that it knows. */
async function join(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  const address = parseAddress(given["url"]);
  if (!context.join)
    throw new CaskError(
      "BAD_REQUEST",
      "this node has no CASK_CLUSTER_SECRET or no gossip port, so it can't join a cluster",
    );
  await context.join.joinNow(address, closeSignal(res));
  const shown = String(given["url"]);
  if (wantsPage(req)) {
    sendPage(context, res, { path: pathTo("join"), title: "Joined", body: joinedPage(shown) });
  } else res.type("text/plain").send(`joined ${shown}\n`);
}

function parseAddress(given: unknown): NeighborAddress {
  try {
    return readNeighbor(String(given ?? "").trim());
  } catch (error) {
    throw new CaskError("BAD_REQUEST", `url, the address of the node to join: ${messageOf(error)}`, error);
  }
}

/**
 * Removes the member whose id begins with the field `uuid`: here and, unless a node `forwarded` the request, on all
 * others.
 */
async function forget(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const isForwarded = (given: Record<string, unknown>) => String(given["forwarded"]) === "true";
  const given = await operation(context, req, res, isForwarded);
  const named = parseNodeId(given["uuid"]);
  const uuid = isForwarded(given) ? named : context.forget.find(named);
  const forgotten = await context.forget.forget(uuid, isForwarded(given), closeSignal(res));
  if (wantsPage(req)) {
    return sendPage(context, res, { path: "/", title: "Removed", body: forgottenPage(uuid, forgotten) });
  }
  const { told, notTold } = forgotten;
  const lines = [
    `removed ${uuid} on ${told.length} nodes`,
    ...notTold.map(({ base_url, reason }) => `NOT on ${base_url}: ${reason}`),
  ];
  answerForm(req, res, { text: lines.join("\n"), json: { uuid, told, not_told: notTold } });
}

/** Moves all blobs off this node, or stops that with `cancel=true`. Responds with the progress. */
async function drain(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  // A request that was meant to cancel, or to drain another node, must not drain this one.
  assertKnown("field", Object.keys(given), ["secret", "cancel", "waited_ms", "node"]);
  for (const field of ["cancel", "uuid"]) refuseInQuery(req, field);
  assertMeantForThisNode(context, req, given);
  const cancel = String(given["cancel"] ?? "false");
  if (cancel !== "true" && cancel !== "false") throw new CaskError("BAD_REQUEST", "cancel: expected true or false");
  const waitedMs = parseWaitedMs(given["waited_ms"]);
  const { drain } = context.antiEntropy;
  const own = [context.cluster.uuid];
  if (cancel === "true") await drain.cancel();
  else if (waitedMs === undefined) {
    const survey = await takeSurvey(context);
    await drain.begin(refusalToDrain(context, survey, own) ?? (await capacityRefusal(context, survey, own)));
  }
  const isDone = drain.status().state === "done";
  const doubt = isDone ? await doubtAboutDrain(context, own, waitedMs) : null;
  const progress = { ...drain.status(), ...(doubt !== null && { state: "draining", text: doubt }) };
  answerForm(req, res, { text: progress.text, json: progress });
}

/** Refuses a request whose field `node` has the UUID of another node, as happens behind a load balancer. */
function assertMeantForThisNode({ cluster }: OperatorContext, req: Request, given: Record<string, unknown>): void {
  refuseInQuery(req, "node");
  const { uuid, baseUrl } = cluster;
  if (given["node"] === undefined || given["node"] === uuid) return;
  const advice = "Send it to the node that is meant, and not to a load balancer";
  throw new CaskError(
    "BAD_REQUEST",
    `this request is for another node, but has reached ${uuid} at ${baseUrl}. ${advice}`,
  );
}

/** Retires the given `machine`, and responds with the progress. `force=true` accepts a loss of data. */
async function retire(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const { machine, force, waited_ms } = await operation(context, req, res);
  if (typeof machine !== "string")
    throw new CaskError("BAD_REQUEST", "machine: expected a host name, URL or machine id");
  const request = { force: String(force) === "true", waitedMs: parseWaitedMs(waited_ms) };
  const progress = await retireMachine(context, await takeSurvey(context), machine, request);
  answerForm(req, res, { text: progress.text, json: progress });
}

/** `POST /workers/<name>/pause/` or `…/resume/` with `secret`. */
async function switchWorker(context: OperatorContext, req: Request, res: Response): Promise<void> {
  assertMeantForThisNode(context, req, await operation(context, req, res));
  const { name, action } = req.params;
  const worker = context.workers.find((each) => each.name === name);
  if (!worker || (action !== "pause" && action !== "resume")) {
    const names = context.workers.map((each) => each.name).join(", ");
    throw new CaskError("BAD_REQUEST", `expected /workers/<name>/pause/ or /resume/ with one of ${names}`);
  }
  if (action === "pause") worker.pause();
  else worker.resume();
  context.log.warn({}, `an operator ${action}d the worker ${worker.name}`);
  answerForm(req, res, { text: `${worker.name} ${action}d`, json: worker.status() });
}

/**
 * Applies the placement `table` from an earlier GET response. Only a request without any document makes the next table.
 */
async function changeTable(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  refuseInQuery(req, "table");
  const isEmpty = Object.keys(given).every((name) => name === "secret");
  const table = await context.coordinator.change(isEmpty ? null : parseTable(tableIn(given)));
  const id = idOf(table);
  answerForm(req, res, { text: `placement table ${id} is in use, and other nodes fetch it now`, json: { id } });
}

/** Without this field the request does something else, so it must not be overlooked in the wrong place. */
function refuseInQuery(req: Request, field: string): void {
  if (req.query[field] === undefined) return;
  throw new CaskError("BAD_REQUEST", `the URL can't have ${field}, because only the body is read. Nothing was changed`);
}

function tableIn(document: Record<string, unknown>): unknown {
  if (document["table"] !== undefined) return document["table"];
  throw new CaskError(
    "BAD_REQUEST",
    "the request has no field `table`, and nothing was changed. Send the whole JSON that GET /placement/ returns, or an " +
      "empty request to make the next table",
  );
}

/**
 * GET lists orphaned blobs, POST restores them, DELETE discards some. All support `bucket`. The secret of a GET request
 * is in a header, because addresses appear in logs.
 */
async function found(
  context: OperatorContext,
  req: Request,
  res: Response,
  given: Record<string, unknown>,
): Promise<void> {
  authorize(context, req, given);
  assertKnown("field", Object.keys(given), ["secret", "bucket"]);
  const bucket = given["bucket"] ?? req.query["bucket"] ?? null;
  if (bucket !== null) checkBucket(String(bucket));
  const discard = req.method === "DELETE" ? String(req.query["ids"]).split(",") : undefined;
  if (discard?.some((id) => !/^[0-9a-f]{32}$/.test(id))) {
    throw new CaskError("BAD_REQUEST", "ids: expected ids from GET /files-found/, separated by commas");
  }
  await answerOrphans(context, res, { restore: req.method === "POST", discard, bucket: bucket as string | null });
}

/** A browser is redirected back to its page; other clients get JSON or a line of text. */
function answerForm(req: Request, res: Response, answer: { text: string; json: unknown }): void {
  if (wantsPage(req)) res.redirect(303, "/");
  else if (req.headers.accept?.includes("application/json")) sendJson(res, 200, answer.json);
  else res.type("text/plain").send(`${answer.text}\n`);
}
