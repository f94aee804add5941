import { setImmediate as turn } from "node:timers/promises";
import { administersAll } from "../../../core/access-key.ts";
import { Pacer } from "../../../core/async/steps.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import { grantsOf } from "../../../core/grants.ts";
import { ScanBudget } from "../../../model/metadata/store/scan-budget.ts";
import type { Caller } from "../../access/caller.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import type { Html } from "../../http/html.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { pathTo } from "../../schemas/routes.ts";
import { mayListPast } from "../../serving/authorize.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import type { BucketSummary } from "../buckets/badges.ts";
import { bucketRow, bucketsPage } from "../buckets/buckets-page.ts";
import { ORDERS } from "../buckets/object-table.ts";
import { objectsPage } from "../buckets/objects-page.ts";
import { addressOf, redirect, s3AddressOf } from "../routes.ts";
import { type ListPage, pageByName, sortedPage } from "./long-lists.ts";
import { keyIn, search } from "./search.ts";
import { permissionsIn, sendObjectsPage, withDeletionTimes } from "./tables.ts";

/** Shows the bucket list or search results. `listNames` returns the buckets that the viewer may read. */
export async function showBuckets(
  exchange: ObjectExchange,
  listNames: () => Promise<readonly string[]>,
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
  if (text !== "") return search(exchange, { text, isAnywhere }, listNames);
  const names = await listNames();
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
  const isDeleted = query.has("deleted");
  // Objects may be named like a hash. Blobs are not shown here: the credentials may be for this bucket only.
  if (!isDeleted && keyIn(prefix) && (await list({ from: "", limit: 1 })).last === "") {
    return redirect(res, `${pathTo("buckets")}?${new URLSearchParams({ prefix })}`);
  }
  const order = ORDERS.find((each) => each === (query.get("sort") ?? "name"));
  if (!order) throw new CaskError("BAD_REQUEST", `sort: expected one of ${ORDERS.join(", ")}`);
  const after = name === null ? null : { name, rank: Number(query.get("rank")) };
  const budget = new ScanBudget(context.clock);
  const shown = isDeleted ? withDeletionTimes(context, list) : list;
  const { entries, last } = await (order === "name"
    ? pageByName((part) => shown({ ...part, budget }), limit, from)
    : sortedPage(shown, limit, order, after));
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
    isDeleted,
    isMissing: await isMissing(context, bucket, isDeleted || entries.length === 0),
    maxUploadBytes,
    ...permissions,
  };
  const body = await objectsPage({ ...page, summary });
  await turn(); // joining 3 MB and sending them take about 10 ms each
  sendObjectsPage(context, res, `${bucket}/${prefix}`, body);
}

/** Only a page without current objects needs to ask. If the node can't tell, uploads demand that the bucket exists. */
async function isMissing({ objects }: ObjectApiContext, bucket: string, isEmpty: boolean): Promise<boolean> {
  return isEmpty && (await objects.bucketRequests.exists(bucket).catch(ignoring("DONT_KNOW"))) === false;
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
