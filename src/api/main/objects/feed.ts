import type { ChangeEvent, ChangesAnswer } from "../../../client/watch.ts";
import { CaskError } from "../../../core/errors.ts";
import { etagOf } from "../../../model/metadata/object-version.ts";
import { isCreation, type ObjectEvent } from "../../../model/metadata/store/events/event.ts";
import { FEED_PAGE_MAX_COUNT } from "../../../model/notifications/change-feed.ts";
import { textOfCursor } from "../../../model/notifications/feed-cursor.ts";
import { parseDate } from "../../http/transfer/dates.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { assertKnown, closeSignal, sendJson } from "../../http/transfer/responses.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { Watcher } from "../../serving/watcher.ts";

const WAIT_MAX_SECONDS = 60;

/** `GET /files/<bucket>/?events&cursor=&wait=&prefix=&suffix=&limit=` */
export async function answerFeed({ context, req, res }: ObjectExchange, bucket: string, query: URLSearchParams) {
  assertKnown("parameter", query.keys(), ["events", "cursor", "wait", "prefix", "suffix", "limit"]);
  const { feed } = context.objects;
  const prefix = query.get("prefix") ?? "";
  const suffix = query.get("suffix") ?? "";
  const { access } = context;
  const caller = () => access.callerOf(req);
  // A cursor can reach into the past, so the feed shows the keys of deleted objects.
  const watcher = new Watcher({ access, req, caller, bucket, prefix, action: "s3:ListBucketVersions" });
  const isWanted = ({ version: { name } }: ObjectEvent) => name.endsWith(suffix);
  const asked = {
    limit: numberIn(query, "limit", 1, FEED_PAGE_MAX_COUNT) ?? FEED_PAGE_MAX_COUNT,
    waitMs: 1_000 * (numberIn(query, "wait", 0, WAIT_MAX_SECONDS) ?? 0),
    signal: closeSignal(res),
    hold: (count: number) => holdPage(req, count),
  };
  const from = query.get("cursor") ?? "now";
  const fromMs = /^\d{4}-\d\d-\d\d/.test(from) ? parseDate(from) : Number.NaN;
  const opened = await feed.open(bucket, Number.isFinite(fromMs) ? fromMs : from);
  const select = (events: readonly ObjectEvent[]) =>
    watcher.visible(events, opened.fromMs === undefined).filter(isWanted);
  const isOnlyCursor = from === "now" && asked.waitMs === 0;
  const page = isOnlyCursor
    ? { events: [], cursor: opened, hasMore: false }
    : await feed.next(opened, { ...asked, select, authorize: () => watcher.authorize() });
  const isHidden = access.versionsHiddenFrom(caller());
  const answer: ChangesAnswer = {
    events: page.events.map((event) => eventJson(event, isHidden(event.version))),
    cursor: textOfCursor(page.cursor),
    more: page.hasMore,
  };
  sendJson(res, 200, answer);
}

function numberIn(query: URLSearchParams, name: string, min: number, max: number): number | null {
  const text = query.get(name);
  if (text === null) return null;
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new CaskError("BAD_REQUEST", `${name}: expected a number from ${min} to ${max}`);
}

/** `isHidden`: the caller may no longer read the version. Its ETag would confirm a guess of a short secret. */
function eventJson(event: ObjectEvent, isHidden: boolean): ChangeEvent {
  const { kind, version, timeMs, sequencer } = event;
  return {
    type: isCreation(event) ? "created" : "deleted",
    name: version.name,
    time: new Date(timeMs).toISOString(),
    ...(isCreation(event) && { size: event.version.sizeBytes }),
    ...(isCreation(event) && !isHidden && { etag: etagOf(event.version) }),
    version_id: version.id,
    ...(event.isNoncurrent && { noncurrent: true }),
    kind,
    sequencer,
  };
}
