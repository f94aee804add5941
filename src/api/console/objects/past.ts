import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import { formatNumber } from "../../../core/format.ts";
import { resumeAfter } from "../../../model/metadata/object-key.ts";
import type { Listing } from "../../../model/metadata/store/lists.ts";
import { ScanBudget } from "../../../model/metadata/store/scan-budget.ts";
import type { ChangedObject } from "../../../model/metadata/store/versions/point-in-time.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { AS_OF } from "../../schemas/files.ts";
import { pathTo } from "../../schemas/routes.ts";
import { admitList } from "../../serving/authorize.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { timeIn } from "../../serving/earlier-files.ts";
import { type PastEntry, pastPage } from "../buckets/past-page.ts";
import { sendPage } from "../routes.ts";
import { momentsIn, VERSIONS_MAX_COUNT } from "./moments.ts";

const PAGE_COUNT = 1_000;
const NO_CHANGES: Listing = { files: [], folders: [], next: null, last: "" };
const TOO_LARGE =
  `This folder has more than ${formatNumber(VERSIONS_MAX_COUNT)} versions, so its changes are not marked. ` +
  "Open a smaller one, or enter a time. A rollback still lists its objects first.";

/** `GET /files/<bucket>/?as_of=<time>&prefix=<folder>` in a browser. Without a time: the present. */
export async function showPast({ context, req, res }: ObjectExchange, bucket: string, query: URLSearchParams) {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const prefix = query.get("prefix") ?? "";
  const nowMs = objects.backups.wallMs();
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const visible = admitList({ context, req }, bucket, "past", { prefix: folder });
  const isPresent = !query.get(AS_OF);
  const atMs = isPresent ? nowMs : timeIn(query);
  if (atMs > nowMs + 60_000) throw new CaskError("BAD_REQUEST", "that time is in the future: enter an earlier one");
  await holdPage(req, PAGE_COUNT);
  const all = (some: ListQuery) => objects.history.listAt(bucket, some, atMs);
  const part = {
    prefix: folder,
    delimiter: "/",
    from: resumeAfter(query.get("after") ?? "", folder, "/"),
    limit: PAGE_COUNT,
    signal: listingSignal(res, context.clock),
  };
  const isTooLarge = visible.has(folder) && objects.history.hasMoreThanUnguarded(bucket, folder, VERSIONS_MAX_COUNT);
  const moments = isTooLarge ? null : await momentsIn(objects.history, visible, bucket, folder, part.signal);
  let changes = NO_CHANGES;
  let problem = moments ? undefined : TOO_LARGE;
  try {
    if (moments && !isPresent)
      changes = await visible.list((some) => objects.history.listChanges(bucket, some, atMs), part);
  } catch (error) {
    if (!hasCode(error, "DONT_KNOW")) throw error;
    problem = `Changes are not marked: ${messageOf(error)}.`;
  }
  // With moments, the folder is known to be small.
  const budget = moments ? undefined : new ScanBudget(context.clock);
  const body = pastPage({
    ...{ bucket, folder, atMs, isPresent, problem, keptSinceMs: objects.history.keptSinceMs(bucket) },
    ...merged(await visible.list(all, { ...part, budget }), changes as Listing<ChangedObject>),
    moments: moments ?? [],
    isMissing: !(await objects.bucketRequests.exists(bucket)),
    mayWrite: access.may(caller, { action: "s3:PutObject", bucket, scope: folder }),
    hasSettings: access.may(caller, { action: "s3:GetBucketPolicy", bucket }),
  });
  const title = `History of ${bucket}/${folder}`;
  sendPage(context, res, { path: pathTo("buckets"), title, body, hasHeading: true, scripts: ["rollback.js"] });
}

/** The page ends where the first of its two lists does. Folders come first. */
function merged(then: Listing, changes: Listing<ChangedObject>) {
  const byName = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
  const [after] = [then, changes].flatMap(({ next, last }) => (next === null ? [] : last)).sort(byName);
  const all = new Map<string, PastEntry>();
  for (const name of then.folders) all.set(name, { name });
  for (const object of then.files) all.set(object.name, { name: object.name, object });
  for (const name of changes.folders) all.set(name, { name, change: all.has(name) ? "changed" : "added" });
  for (const object of changes.files) all.set(object.name, { name: object.name, object, change: object.change });
  const entries = [...all.values()].filter(({ name }) => after === undefined || byName(name, after) <= 0);
  return { entries: entries.sort((a, b) => Number(!b.object) - Number(!a.object) || byName(a.name, b.name)), after };
}
