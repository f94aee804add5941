import { CaskError } from "../../../core/errors.ts";
import { formatPlace, parsePlace } from "../../../core/place.ts";
import { sendJson } from "../../http/transfer/responses.ts";
import { closeSignal } from "../../http/transfer/serve-content.ts";
import type { PurgeAnswer } from "../../schemas/purge.ts";
import { authorize } from "../../serving/authorize.ts";
import type { ObjectExchange } from "../../serving/context.ts";

/** `DELETE /files/?deleted`, and `?deleted&place=…`. A misspelled or empty place must not purge everything. */
export async function answerPurge(exchange: ObjectExchange, query: URLSearchParams): Promise<void> {
  const { context, req, res } = exchange;
  authorize(context, req, {});
  const parameters = [...query.keys()].sort().join("&");
  if (query.get("deleted") !== "" || (parameters !== "deleted" && parameters !== "deleted&place")) {
    const supported = "?deleted and ?deleted&place=…, which purge what was deleted";
    throw new CaskError("BAD_REQUEST", `DELETE /files/ supports only ${supported}`);
  }
  const place = query.get("place");
  sendJson(res, 200, await (place === null ? purgeAll(exchange) : purgePlace(exchange, place)));
}

async function purgeAll({ context }: ObjectExchange): Promise<PurgeAnswer> {
  const nodes = await context.objects.history.purgeDeleted();
  context.log.warn({}, "an operator purged the deleted objects");
  return { nodes };
}

async function purgePlace({ context, res }: ObjectExchange, text: string): Promise<PurgeAnswer> {
  const { placePurges, buckets } = context.objects;
  const place = parsePlace(text);
  const answer: PurgeAnswer = await ("blob" in place
    ? placePurges.purgeBlob(place.blob, closeSignal(res))
    : placePurges.purgeObjects(place));
  context.log.warn({}, `an operator purged ${formatPlace(place)}`);
  if ("blob" in place || answer.versions?.deleted !== 0) return answer;
  const isKnown = buckets.exists(place.bucket) || buckets.deleted.named(place.bucket).length > 0;
  return isKnown ? answer : { ...answer, no_such_bucket: true };
}
