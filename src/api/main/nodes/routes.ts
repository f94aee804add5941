import { parseJournalCursor } from "../../../dht/peer/journal-protocol.ts";
import { PATH } from "../../../dht/peer/protocol.ts";
import {
  digestsJson,
  parseHasOptions,
  parseHasRequest,
  parseRangeRequest,
  parseRanges,
  parseVouchRequest,
} from "../../../dht/peer/repair-protocol.ts";
import type { PeerContext } from "../../serving/blob-context.ts";
import { type Handler, type Handlers, keyIn } from "../../serving/handlers.ts";
import { fetchBatch, putBatch } from "./batches.ts";
import { getLocal } from "./get-replica.ts";
import { guarded } from "./guard.ts";
import { jsonRoute } from "./json-route.ts";
import { deleteLocal, postLocal, putLocal } from "./put-replica.ts";

/** What other nodes ask about replicas. These routes never call another node, and require the cluster secret. */
export function replicaRoutes(context: PeerContext): Handlers {
  const { localPeer, vouchServer, placements } = context;
  /** Background work yields to the requests that move replicas. */
  const transfer = (handler: Handler) =>
    guarded(context, (req, res) => {
      context.foreground.noteTransfer();
      return handler(req, res);
    });
  return {
    "GET /local/<key>/": transfer((req, res) => getLocal(context, req, res, keyIn(req))),
    "PUT /local/<key>/": transfer((req, res) => putLocal(context, req, res, keyIn(req))),
    "DELETE /local/<key>/": transfer((req, res) => deleteLocal(context, res, keyIn(req))),
    [`POST ${PATH.local}`]: guarded(context, (req, res) => postLocal(context, req, res)),
    [`POST ${PATH.batch}`]: transfer((req, res) => putBatch(context, req, res)),
    [`POST ${PATH.fetch}`]: transfer((req, res) => fetchBatch(context, req, res)),
    [`POST ${PATH.has}`]: jsonRoute(context, async (json, signal) => ({
      holdings: await context.lookUp(parseHasRequest(json), signal, parseHasOptions(json)),
    })),
    [`POST ${PATH.describe}`]: jsonRoute(context, async (json, signal) => ({
      replicas: await localPeer.describe(parseHasRequest(json), signal),
      ...(json["sample"] === true && { sample: await context.ownSample.answer() }),
      ...(json["share"] === true && { share: await context.ownShare(signal) }),
    })),
    [`POST ${PATH.uploads}`]: jsonRoute(context, (json) => context.journal.read(parseJournalCursor(json["after"]))),
    [`POST ${PATH.vouch}`]: jsonRoute(context, async (json, signal) => {
      const request = parseVouchRequest(json);
      return { nonce: request.nonce, vouches: await vouchServer.vouch(request, signal) };
    }),
    [`POST ${PATH.digests}`]: jsonRoute(context, async (json) =>
      digestsJson(await localPeer.digests(parseRanges(json))),
    ),
    [`POST ${PATH.keys}`]: jsonRoute(context, (json) => localPeer.keysIn(parseRangeRequest(json))),
    [`POST ${PATH.table}`]: jsonRoute(context, () => ({ table: placements.table })),
  };
}
