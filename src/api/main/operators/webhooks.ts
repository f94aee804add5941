import { Router } from "express";
import * as v from "valibot";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError } from "../../../core/errors.ts";
import { type Parsed, parserOf, text } from "../../../core/json.ts";
import { parseDate } from "../../http/transfer/dates.ts";
import { sendJson } from "../../http/transfer/responses.ts";
import type { WebhooksStatus } from "../../schemas/events.ts";
import { expressPath } from "../../schemas/routes.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { operation } from "./operation.ts";

const SELECTION = { bucket: text, target: v.optional(text) };

const REQUEST = v.variant("action", [
  v.strictObject({ action: v.literal("test"), target: text }),
  v.strictObject({ action: v.literal("skip"), ...SELECTION, all: v.optional(v.boolean(), false) }),
  v.strictObject({
    action: v.literal("replay"),
    ...SELECTION,
    since: v.pipe(text, v.regex(/^\d{4}-\d\d-\d\d/), v.transform(parseDate), v.finite()),
  }),
]);

const requestIn = parserOf(REQUEST, (field) => `the field ${field} is missing, unknown or invalid`);

/** The routes behind `cask events`. */
export function webhookRoutes(context: OperatorContext): Router {
  const router = Router();
  router.get(expressPath("webhooks"), (_req, res) => {
    sendJson(res, 200, { targets: context.targets.names, ...context.webhooks.status() } satisfies WebhooksStatus);
  });
  router.post(expressPath("webhooks"), async (req, res) => {
    const { secret: _checked, ...given } = await operation(context, req, res);
    const asked = requestIn(given);
    noteForAudit(req, {
      operation: asked.action,
      subject: asked.target,
      ...("bucket" in asked && { bucket: asked.bucket }),
    });
    sendJson(res, 200, { done: await carryOut(context, asked) });
  });
  return router;
}

/** Performs the action, and returns its description for the operator. */
async function carryOut(context: OperatorContext, asked: Parsed<typeof REQUEST>): Promise<string> {
  const { webhooks, log } = context;
  if (asked.action === "test") return test(context, asked.target);
  checkBucket(asked.bucket);
  let done: string;
  if (asked.action === "replay") {
    await webhooks.replay(asked, asked.since);
    done = `began a replay of ${asked.bucket} since ${new Date(asked.since).toISOString()}`;
  } else {
    const skipped = (await webhooks.skip(asked, asked.all)).map(
      ({ target, failure }) =>
        `${asked.all ? "the backlog" : `the event of ${JSON.stringify(failure?.name)}`} for ${target}`,
    );
    done = `skipped in ${asked.bucket}: ${skipped.join(", ")}`;
  }
  log.warn({}, `an operator ${done}`);
  return done;
}

async function test({ targets }: OperatorContext, target: string): Promise<string> {
  if (!targets.names.includes(target)) {
    throw new CaskError(
      "BAD_REQUEST",
      `expected a name in CASK_WEBHOOKS: ${targets.names.join(", ") || "it has none"}`,
    );
  }
  const refusal = await targets.test(target);
  if (refusal)
    throw new CaskError("PEER_FAILED", `the webhook ${target} has not accepted the test event: ${refusal.message}`);
  return `the webhook ${target} has accepted the test event`;
}
