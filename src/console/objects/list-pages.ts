import type { ServerResponse } from "node:http";
import { setImmediate as turn } from "node:timers/promises";
import { type Caller, withConditions } from "../../access/caller.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { administersAll } from "../../core/access-key.ts";
import { Pacer } from "../../core/async/steps.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { ANY_PREFIX, grantsOf } from "../../core/grants.ts";
import { type Key, parseKey } from "../../core/key.ts";
import type { Html } from "../../http/html.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { ScanBudget } from "../../metadata/store/scan-budget.ts";
import { pathTo } from "../../protocol/routes.ts";
import { mayListPast } from "../../serving/authorize.ts";
import { type FoundReplicas, findReplicas } from "../../serving/blobs.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import type { BucketSummary } from "../buckets/badges.ts";
import { bucketRow, bucketsPage } from "../buckets/buckets-page.ts";
import { entryOf, type ObjectTable, ORDERS, type TableEntry } from "../buckets/object-table.ts";
import { blobPage, type ObjectSearch, objectsPage, searchPage } from "../buckets/objects-page.ts";
import { addressOf, redirect, s3AddressOf, sendPage } from "../routes.ts";
import { type ListPage, pageByName, SCANNED_MAX_COUNT, sortedPage, stepsOf } from "./long-lists.ts";

/** The most objects that a search shows from each bucket. */
const FOUND_MAX_COUNT = 100;

/** About so many rows are in memory during a search: one step of its scan, and what it has found. */
const SEARCH_HELD_COUNT = 1_000;

/** Shows the bucket list or search results. `names` are the buckets that the viewer may read. */
export async function showBuckets(
  exchange: ObjectExchange,
  names: readonly string[],
  query: URLSearchParams,
): Promise<void> {
  const { context, req, res } = exchange;
  const { access, objects } = context;
  const opened = query.get("bucket");
  const text = query.get("search") ?? query.get("prefix") ?? "";
  if (opened !== null) {
    checkBucket(opened);
    return redirect(res, pathTo("bucket", opened));
  }
  const isAnywhere = query.has("search") && query.get("match") !== "start";
  if (text !== "") return search(exchange, { text, isAnywhere }, names);
  const caller = access.callerOf(req);
  const totals = new Map(objects.buckets.totals().map((total) => [total.bucket, total]));
  const buckets = [];
  const rows: Html[] = [];
  const pacer = new Pacer(context.clock, listingSignal(res, context.clock));
  // the bucket of a key may have no objects yet
  const own = caller.key ? grantsOf(caller.key).flatMap(({ bucket }) => bucket ?? []) : [];
  // Administrators must find a bucket whose policy denies them everything.
  const shownNames = caller.key && administersAll(caller.key) ? await objects.buckets.listInSteps() : names;
  for await (const bucket of pacer.each([...new Set([...shownNames, ...own])].sort())) {
    const summary = access.may(caller, { action: "s3:GetBucketPolicy", bucket, without: "everybody" })
      ? summaryOf(context, caller, bucket)
      : null;
    const visible = access.listFilter(caller, { action: "s3:ListBucket", bucket, without: "bucket" });
    const shown = visible.isAll ? totals.get(bucket) : { prefixes: visible.prefixes };
    const listed = { bucket, files: 0, bytes: 0, ...shown, summary };
    buckets.push({ ...listed, summary: null }); // the settings of all buckets may not fit into memory
    rows.push(bucketRow(listed));
  }
  const address = addressOf(context, req);
  const isPortMapped = Number(new URL(address).port || 80) !== req.socket.localPort;
  const page = {
    buckets,
    address,
    isOpen: access.isOpen,
    isPortMapped,
    mayCreate: access.may(caller, { action: "s3:CreateBucket", bucket: null }),
    s3Address: s3AddressOf(context, address),
  };
  sendObjectsPage(context, res, "Buckets", bucketsPage(page, rows));
}

/** `sort` chooses the order. In other orders than `name`, `after` and `rank` say where the page begins. */
export async function showObjects(
  { context, req, res }: ObjectExchange,
  {
    bucket,
    list,
    from,
    limit,
  }: { readonly bucket: string; readonly list: ListPage; readonly from: string; readonly limit: number },
  query: URLSearchParams,
): Promise<void> {
  const prefix = query.get("prefix") ?? "";
  const name = query.get("after");
  // Objects may be named like a hash. Blobs are not shown here: the credentials may be for this bucket only.
  if (keyIn(prefix) && (await list({ from: "", limit: 1 })).last === "") {
    return redirect(res, `${pathTo("buckets")}?prefix=${prefix}`);
  }
  const order = ORDERS.find((each) => each === (query.get("sort") ?? "name"));
  if (!order) throw new CaskError("BAD_REQUEST", `sort: expected one of ${ORDERS.join(", ")}`);
  const after = name === null ? null : { name, rank: Number(query.get("rank")) };
  const budget = new ScanBudget(context.clock);
  const { entries, last } = await (order === "name"
    ? pageByName((part) => list({ ...part, budget }), limit, from)
    : sortedPage(list, limit, order, after));
  const next =
    last && `?${new URLSearchParams({ ...Object.fromEntries(query), after: last.name, rank: `${last.rank}` })}`;
  const { maxUploadBytes, access } = context;
  const caller = access.callerOf(req);
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const permissions = {
    ...permissionsIn(context, caller, bucket, folder),
    hasHistory: mayListPast(context, caller, bucket),
    mayAdd: access.may(caller, { action: "s3:PutObject", bucket, scope: folder, isNew: true }),
  };
  const summary = access.may(caller, { action: "s3:GetBucketPolicy", bucket })
    ? summaryOf(context, caller, bucket)
    : null;
  const page = {
    bucket,
    prefix,
    entries,
    order,
    next,
    isDeleted: query.has("deleted"),
    maxUploadBytes,
    ...permissions,
  };
  const body = await objectsPage({ ...page, summary });
  await turn(); // joining 3 MB and sending them take about 10 ms each
  sendObjectsPage(context, res, `${bucket}/${prefix}`, body);
}

/** `GET /files/<bucket>/?search=<text>&prefix=<folder>` */
export async function showSearch(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const text = query.get("search") ?? "";
  const folder = query.get("prefix") ?? "";
  if (text !== "" && !keyIn(text) && query.get("match") !== "start") {
    return search(exchange, { text, isAnywhere: true, within: { bucket, folder } }, [bucket]);
  }
  const prefix = keyIn(text) ? text : folder + text;
  redirect(exchange.res, `${pathTo("bucket", bucket)}?${new URLSearchParams({ prefix })}`);
}

/** Shows the first objects of each bucket that match, or the blob with this hash. */
async function search(
  { context, req, res }: ObjectExchange,
  asked: ObjectSearch,
  buckets: readonly string[],
): Promise<void> {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const hash = keyIn(asked.text);
  const signal = listingSignal(res, context.clock);
  if (hash) access.check(req, { action: "cask:Inspect", bucket: null }); // the page names nodes
  const blob = hash && (await findBlob(context, hash, signal));
  if (blob) return sendObjectsPage(context, res, "Blob", blobPage(blob));
  const prefix = asked.isAnywhere ? (asked.within?.folder ?? "") : asked.text;
  const plain = (text: string) => text.normalize().toLowerCase();
  const wanted = asked.isAnywhere ? plain(asked.text) : "";
  await holdPage(req, SEARCH_HELD_COUNT);
  const found: ObjectTable[] = [];
  let left = SCANNED_MAX_COUNT;
  let isComplete = true;
  for await (const bucket of new Pacer(context.clock, signal).each(buckets)) {
    const visible = access.listFilter(withConditions(caller, { prefix }), {
      action: "s3:ListBucket",
      bucket,
      without: "bucket",
    });
    if (!visible.overlaps(prefix)) continue;
    const list: ListPage = (part) => visible.list((some) => objects.list(bucket, some), { ...part, prefix, signal });
    const entries: TableEntry[] = [];
    let hasEnded = false;
    for await (const step of stepsOf(list, asked.isAnywhere ? left : FOUND_MAX_COUNT)) {
      entries.push(...step.files.filter(({ name }) => plain(name.slice(prefix.length)).includes(wanted)).map(entryOf));
      left -= step.files.length;
      hasEnded = step.next === null && entries.length <= FOUND_MAX_COUNT;
      if (entries.length >= FOUND_MAX_COUNT) break;
      signal.throwIfAborted();
    }
    isComplete &&= hasEnded;
    const shown = {
      bucket,
      entries: entries.slice(0, FOUND_MAX_COUNT),
      ...permissionsIn(context, caller, bucket, prefix),
    };
    if (entries.length > 0) found.push(shown);
  }
  sendObjectsPage(context, res, "Search", await searchPage({ ...asked, isComplete }, found));
}

function summaryOf(
  { access, objects: { buckets, keySelector } }: ObjectApiContext,
  caller: Caller,
  bucket: string,
): BucketSummary {
  return {
    settings: buckets.settings(bucket),
    isIntact: buckets.hasIntactSettings(bucket),
    anonymous: new EffectiveAccess(access, bucket).ofBucket(),
    isEncrypted: keySelector.isRequired(bucket),
    may: (action) => access.may(caller, { action, bucket }),
  };
}

/** What a table of objects shows and offers. */
function permissionsIn({ access }: ObjectApiContext, caller: Caller, bucket: string, folder: string) {
  const anonymous = new EffectiveAccess(access, bucket);
  return {
    mayWrite: access.may(caller, { action: "s3:DeleteObject", bucket, scope: folder }),
    mayInspect: access.may(caller, { action: "s3:ListBucketVersions", bucket, scope: ANY_PREFIX, ...NEVER_PUBLIC }),
    // Without access keys, the badge of the bucket says it for all objects.
    publicRead: access.isOpen ? undefined : ({ name, object }: TableEntry) => anonymous.ofObject(name, object?.acl),
  };
}

async function findBlob(context: ObjectApiContext, key: Key, signal: AbortSignal): Promise<FoundReplicas | null> {
  try {
    return await findReplicas(context, key, signal);
  } catch (error) {
    if (hasCode(error, "NOT_FOUND")) return null;
    throw error;
  }
}

/** People may search for a hash without "sha1:". */
function keyIn(text: string): Key | null {
  const [, hash] = /^(?:sha1:)?([0-9a-f]{40})$/i.exec(text) ?? [];
  return hash === undefined ? null : parseKey(`sha1:${hash.toLowerCase()}`);
}

function sendObjectsPage(context: ObjectApiContext, res: ServerResponse, title: string, body: Html): void {
  sendPage(context, res, {
    path: pathTo("buckets"),
    title,
    body,
    hasHeading: true,
    scripts: ["files.js", "uploads.js"],
  });
}
