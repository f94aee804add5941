import { CaskError } from "../../../core/errors.ts";
import { formatPlace, isPrefix, type ObjectPlace, parsePlace } from "../../../core/place.ts";
import { closeSignal, sendJson } from "../../http/transfer/responses.ts";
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

async function purgePlace(exchange: ObjectExchange, text: string): Promise<PurgeAnswer> {
  const { context, res } = exchange;
  const place = parsePlace(text);
  const answer: PurgeAnswer = await ("blob" in place
    ? context.objects.placePurges.purgeBlob(place.blob, closeSignal(res))
    : purgeObjects(exchange, place));
  context.log.warn({}, `an operator purged ${formatPlace(place)}`);
  return answer;
}

async function purgeObjects({ context }: ObjectExchange, place: ObjectPlace): Promise<PurgeAnswer> {
  const { placePurges, buckets } = context.objects;
  const answer = await placePurges.purgeObjects(place);
  // A key sorts before all longer ones that begin with it.
  const [upload] = await context.multipart.list(place.bucket, { prefix: place.name, limit: 1 });
  if (upload && (isPrefix(place) || upload.name === place.name)) return { ...answer, unfinished_upload: true };
  if (answer.versions.deleted > 0) return answer;
  const isKnown = buckets.exists(place.bucket) || buckets.deleted.named(place.bucket).length > 0;
  return isKnown ? answer : { ...answer, no_such_bucket: true };
}
