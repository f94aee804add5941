import type { IncomingMessage } from "node:http";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError } from "../../../core/errors.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { keyAfter } from "../../../model/metadata/object-key.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { compareKeys } from "../../../model/metadata/store/lists.ts";
import { ScanBudget } from "../../../model/metadata/store/scan-budget.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { LIST_PARAMETERS } from "../../access/route-questions.ts";
import { answerArchive } from "../../console/objects/archive.ts";
import {
  createBucket,
  deleteBucket,
  makeBucket,
  saveSettings,
  showSettings,
} from "../../console/objects/bucket-forms.ts";
import { showBuckets, showObjects } from "../../console/objects/list-pages.ts";
import type { ListPage } from "../../console/objects/long-lists.ts";
import { answerDetails } from "../../console/objects/object-details.ts";
import { showPast } from "../../console/objects/past.ts";
import { showSearch } from "../../console/objects/search.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { assertKnown, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import { AS_OF } from "../../schemas/files.ts";
import { admitList } from "../../serving/authorize.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { changeSettings, settingsJson } from "./bucket-settings.ts";
import { answerFeed } from "./feed.ts";
import { listHistory, versionJson } from "./history.ts";
import { answerPurge } from "./purge.ts";
import { answerShare } from "./share.ts";

const LIMIT_MAX_COUNT = 1_000;
const PAGE_MAX_COUNT = 5_000;

/**
 * The rows that one list of `?deleted` passes over fill the other, which ends the page. A longer search would be
 * wasted.
 */
const PASSED_ROWS_MAX = 2 * LIMIT_MAX_COUNT;

/** `/files/` and `/files/<bucket>/`: listings and bucket settings. `bucket` is empty if the path has none. */
export async function answerBucket(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const { context, req, res } = exchange;
  if (bucket !== "") checkBucket(bucket);
  if (req.method === "GET" || req.method === "HEAD") return answerGet(exchange, bucket, query);
  if (req.method === "POST") return answerForm(exchange, bucket, query);
  if (req.method === "DELETE" && bucket === "") return answerPurge(exchange, query);
  if (req.method !== "PUT" || bucket === "" || !isJson(req)) {
    throw new CaskError("BAD_REQUEST", "the object key is missing: use /files/BUCKET/NAME");
  }
  await changeSettings(exchange, bucket, parseJsonObject(await readBody(req, context)));
  sendJson(res, 200, settingsJson(context, bucket));
}

function answerGet(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  if (bucket === "") return listBuckets(exchange, query);
  if (query.has("events")) return answerFeed(exchange, bucket, query);
  if (query.has("archive")) return answerArchive(exchange, bucket, query);
  if (query.has("details")) return answerDetails(exchange, bucket, query);
  if (query.has("search") && wantsPage(exchange.req)) return showSearch(exchange, bucket, query);
  if (query.has("share")) return answerShare(exchange, bucket, query);
  if (query.has("settings") && wantsPage(exchange.req))
    return showSettings(exchange, bucket, { saved: query.get("saved") });
  if (query.has(AS_OF) && !query.has("changes") && wantsPage(exchange.req)) return showPast(exchange, bucket, query);
  if (query.has("versions") || query.has(AS_OF)) {
    return listHistory(exchange, bucket, query, limitIn(query.get("limit"), LIMIT_MAX_COUNT));
  }
  return listObjects(exchange, bucket, query);
}

/** In a bucket, the route needs only the permission to read, for archives. The other forms check what they need. */
function answerForm(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  if (bucket === "") return createBucket(exchange);
  if (query.has("archive")) return answerArchive(exchange, bucket, query);
  if (query.has("details")) return answerDetails(exchange, bucket, query);
  if (query.has("create")) return makeBucket(exchange, bucket, query);
  assertKnown("parameter", query.keys(), [query.has("delete") ? "delete" : "settings"]);
  if (query.has("delete")) return deleteBucket(exchange, bucket);
  if (query.has("settings")) return saveSettings(exchange, bucket, query.get("settings"));
  throw new CaskError("BAD_REQUEST", "the object key is missing: use /files/BUCKET/NAME");
}

async function listBuckets(exchange: ObjectExchange, query: URLSearchParams): Promise<void> {
  const { context, req, res } = exchange;
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const listNames = () => objects.bucketRequests.list((name) => access.isBucketVisible(caller, name));
  if (wantsPage(req)) return showBuckets(exchange, listNames, query);
  sendJson(res, 200, { buckets: await listNames() });
}

/**
 * Lists objects by `?prefix=&delimiter=&after=&limit=`. `next` in the response is the value of `after` for the next
 * page. After a folder, its objects are left out. `?deleted`: objects that can be restored, and under `replaced` the
 * former version of those that exist.
 */
async function listObjects(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const { context, req, res } = exchange;
  const isPage = wantsPage(req);
  if (!isPage) assertKnown("parameter", query.keys(), [...LIST_PARAMETERS, "deleted"]);
  const prefix = query.get("prefix") ?? "";
  const after = query.get("after") ?? "";
  const isDeleted = query.has("deleted");
  const delimiter = query.get("delimiter") ?? (isPage && !isDeleted ? "/" : "");
  const part = {
    from: keyAfter(after, prefix, isDeleted ? "" : delimiter),
    limit: limitIn(query.get("limit"), isPage ? PAGE_MAX_COUNT : LIMIT_MAX_COUNT),
  };
  const { access } = context;
  const visible = admitList(exchange, bucket, isDeleted ? "past" : "current", {
    prefix,
    delimiter: isDeleted ? "" : delimiter,
  });
  await holdPage(req, part.limit);
  const all = (asked: ListQuery) => context.objects.lookup[isDeleted ? "listDeleted" : "list"](bucket, asked);
  const signal = listingSignal(res, context.clock);
  const list: ListPage = (some) =>
    visible.list(all, { prefix, delimiter: isDeleted ? "" : delimiter, signal, ...some });
  if (isPage) return showObjects(exchange, { bucket, list, ...part }, query);
  const { files, folders, next, last } = await list({
    ...part,
    budget: new ScanBudget(context.clock, PASSED_ROWS_MAX),
  });
  const ofReplaced = (some: ListQuery) => context.objects.history.listReplaced(bucket, some);
  const samePart = {
    ...part,
    prefix,
    end: next ?? undefined,
    signal,
    budget: new ScanBudget(context.clock, PASSED_ROWS_MAX),
  };
  const replaced =
    isDeleted && context.objects.metadataStatus.provides("barrierReads")
      ? await visible.list(ofReplaced, samePart)
      : null;
  // The page ends where the first of its two lists does.
  const ends = [next === null ? [] : last, replaced?.next ? replaced.last : []].flat().sort(compareKeys);
  const nextAfter = ends[0] ?? null;
  const isOnPage = ({ name }: ObjectVersion) =>
    ends.length === 0 || !replaced || compareKeys(name, ends[0] as string) <= 0;
  const more = replaced && replaced.files.length > 0 && { replaced: replaced.files.filter(isOnPage).map(versionJson) };
  // A node that is out of date gets the objects from another one, but not the settings.
  const isHidden =
    !context.objects.metadataStatus.provides("barrierReads") ||
    !access.may(access.callerOf(req), { action: "s3:GetLifecycleConfiguration", bucket });
  const settings = isHidden ? { bucket } : settingsJson(context, bucket);
  const jsonOf = isDeleted ? deletedObjectJson : objectJson;
  // The console deletes and restores objects by these ids.
  const wantsIds = req.headers["cask-listing"] === "version_id";
  const shown = files.filter(isOnPage).map((file) => ({ ...jsonOf(file), ...(wantsIds && { version_id: file.id }) }));
  sendJson(res, 200, { ...settings, files: shown, ...more, folders, next: nextAfter });
}

function isJson({ headers }: IncomingMessage): boolean {
  return /^application\/json/i.test(headers["content-type"] ?? "");
}

export function limitIn(text: string | null, max: number): number {
  const limit = Number(text ?? max);
  if (Number.isInteger(limit) && limit >= 1 && limit <= max) return limit;
  throw new CaskError("BAD_REQUEST", `limit: expected a number from 1 to ${max}`);
}

function objectJson({ name, sizeBytes, expiresMs, details }: ObjectVersion) {
  const modified = new Date(details.modifiedMs).toISOString();
  const expires = expiresMs === null ? {} : { expires: new Date(expiresMs).toISOString() };
  return { name, size: sizeBytes, sha1: details.sha1, modified, ...expires };
}

/** A restored object gets its ACL back, so a client must be able to see which would become public. */
function deletedObjectJson(version: ObjectVersion) {
  return { ...objectJson(version), acl: version.details.acl };
}
