import type { IncomingMessage, ServerResponse } from "node:http";
import { type Clock, IdleTimeout } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { SMALL_BODY_MAX_BYTES } from "../../../core/limits.ts";
import { isSupported, OLDEST_SUPPORTED_VERSION } from "../../../core/supported-versions.ts";
import { parseCleanUpRequest } from "../../../dht/peer/clean-up-protocol.ts";
import type { Message } from "../../../dht/peer/messages.ts";
import { HEADER, type Json, PATH } from "../../../dht/peer/protocol.ts";
import {
  ANNOUNCE_CHANGES,
  ASK_ENCRYPTION,
  COMPARE_METADATA,
  DECIDE_CHANGE,
  FETCH_CHANGES,
  QUERY_METADATA,
} from "../../../model/metadata/protocol/messages.ts";
import { ANSWER_TIMEOUT_MS } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { RepeatedAnswers } from "../../../model/metadata/protocol/repeated-fetches.ts";
import { CHANGES_LINE_MAX_BYTES, type ChangesPart } from "../../../model/metadata/protocol/replication-protocol.ts";
import { sendJson, sendLines } from "../../http/transfer/responses.ts";
import { FIGURES_MESSAGE } from "../../schemas/figures.ts";
import { OVERVIEW_MESSAGE } from "../../schemas/overview.ts";
import { ACTION_MESSAGE } from "../../serving/actions.ts";
import type { MemberContext } from "../../serving/context.ts";
import type { Handlers } from "../../serving/handlers.ts";
import { answerOverview } from "../../status/snapshot.ts";
import { guarded } from "../nodes/guard.ts";
import { jsonRoute, readJson } from "../nodes/json-route.ts";

/** For a node that has lost its metadata, each part is followed by a pause: this time, plus what the part took. */
const PART_PAUSE_MS = 1;
const PART_PAUSE_MAX_MS = 100;

/** A version vector may be longer than other requests. */
const WITH_VECTOR: ReadonlySet<string> = new Set([FETCH_CHANGES.path, ANNOUNCE_CHANGES.path, QUERY_METADATA.path]);

/** What other nodes ask of the layers above the blobs. */
export function memberRoutes(context: MemberContext): Handlers {
  const { exchange, decider, comparison, objects } = context;
  const repeats = new RepeatedAnswers();
  const metadataRoute = <Request>(message: Message<Request, unknown>, answer: (request: Request) => Promise<unknown>) =>
    guarded(context, async (req, res) => {
      sendJson(res, 200, await answer(message.parseRequest(await readRequest(context, req, message.path))));
    });
  return {
    [`POST ${FETCH_CHANGES.path}`]: guarded(context, (req, res) => sendChanges(context, repeats, req, res)),
    [`POST ${ANNOUNCE_CHANGES.path}`]: metadataRoute(ANNOUNCE_CHANGES, (told) => exchange.answerAnnouncement(told)),
    [`POST ${DECIDE_CHANGE.path}`]: metadataRoute(DECIDE_CHANGE, async (change) => ({
      copies: await decider.decide(change),
    })),
    [`POST ${QUERY_METADATA.path}`]: metadataRoute(QUERY_METADATA, (query) => {
      const late = () => new CaskError("DONT_KNOW", "the listing took longer than the asking node waits");
      const timeout = new IdleTimeout(context.clock, ANSWER_TIMEOUT_MS, late);
      return objects.lookup.answer(query, timeout.signal).finally(() => timeout.stop());
    }),
    [`POST ${COMPARE_METADATA.path}`]: metadataRoute(COMPARE_METADATA, async (compared) => ({
      versions: await comparison.answer(compared),
    })),
    [`POST ${ASK_ENCRYPTION.path}`]: jsonRoute(context, () => ({
      ...objects.keySelector.report(),
      seals: context.storedKeys.sealIds,
    })),
    [`POST ${PATH.cleanUp}`]: jsonRoute(context, (json, signal) =>
      context.cleanUp.answer(parseCleanUpRequest(json), signal),
    ),
    [`POST ${ACTION_MESSAGE.path}`]: jsonRoute(context, (json) => ({
      state: context.actions.stateOf(ACTION_MESSAGE.parseRequest(json).digest),
    })),
    [`POST ${OVERVIEW_MESSAGE.path}`]: jsonRoute(context, (json) =>
      FIGURES_MESSAGE.parseRequest(json).figures
        ? context.figures.report()
        : answerOverview(context.status, OVERVIEW_MESSAGE.parseRequest(json)),
    ),
  };
}

async function sendChanges(
  context: MemberContext,
  repeats: RepeatedAnswers,
  req: IncomingMessage,
  res: ServerResponse,
): Promise<void> {
  const json = repeats.expand(await readRequest(context, req, FETCH_CHANGES.path));
  const request = FETCH_CHANGES.parseRequest(json);
  // A node that stops reading would keep a transaction open, and the log of SQLite would grow.
  res.setTimeout(context.writeTimeoutMs, () => res.destroy());
  const parts = await context.exchange.answerFetch(request);
  // Other members get no pauses: while many objects change, they might never catch up.
  if (request.lacksNames) return sendLines(res, withPauses(parts, context.clock));
  await sendLines(
    res,
    parts.map((part) => repeats.shorten(part, request, json)),
  );
}

/**
 * Refuses a release that is too old, because it would misread rows: it might serve ciphertext, ignore a Deny, or delete
 * noncurrent versions. Its requests for blobs are harmless.
 */
async function readRequest(context: MemberContext, req: IncomingMessage, path: string): Promise<Json> {
  const json = await readJson(req, context, WITH_VECTOR.has(path) ? CHANGES_LINE_MAX_BYTES : SMALL_BODY_MAX_BYTES);
  if (isSupported(String(req.headers[HEADER.version]))) return json;
  throw new CaskError(
    "DONT_KNOW",
    `this node shares metadata only with members that run cask ${OLDEST_SUPPORTED_VERSION} or later`,
  );
}

/**
 * Pauses between parts to keep uploads fast. An upload takes many turns of the event loop, and building a part blocks
 * one.
 */
async function* withPauses<Part extends Pick<ChangesPart, "end">>(
  parts: Iterable<Part>,
  clock: Clock,
): AsyncGenerator<Part> {
  let begunMs = clock.nowMs();
  for (const part of parts) {
    const blockedMs = clock.nowMs() - begunMs;
    yield part;
    if (!part.end) await clock.sleep(Math.min(PART_PAUSE_MS + blockedMs, PART_PAUSE_MAX_MS));
    begunMs = clock.nowMs();
  }
}
