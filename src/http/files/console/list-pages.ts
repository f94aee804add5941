import type { ServerResponse } from "node:http";
import { setImmediate as turn } from "node:timers/promises";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { ANY_PREFIX, grantsOf } from "../../../core/grants.ts";
import { type Key, parseKey } from "../../../core/key.ts";
import { checkBucket } from "../../../files/names.ts";
import { type FoundReplicas, findReplicas } from "../../blobs/blobs.ts";
import type { FileExchange, HttpContext } from "../../context.ts";
import type { Html } from "../../html.ts";
import { entryOf, type FileTable, ORDERS } from "../../pages/buckets/file-table.ts";
import { blobPage, bucketsPage, filesPage, searchPage } from "../../pages/buckets/files-page.ts";
import { redirect, sendPage } from "../../pages/routes.ts";
import { pathTo } from "../../routes.ts";
import { closeSignal } from "../../transfer/serve-content.ts";
import { type List, pageByName, sortedPage } from "./long-lists.ts";

/** Files of each bucket that a search in all buckets shows. */
const FOUND_MAX_COUNT = 100;

/** `names`: the buckets that the request may read. */
export async function showBuckets(
  exchange: FileExchange,
  names: readonly string[],
  query: URLSearchParams,
): Promise<void> {
  const { context, req, res } = exchange;
  const { access, files } = context;
  const [opened, prefix] = [query.get("bucket"), query.get("prefix") ?? ""];
  if (opened !== null) {
    checkBucket(opened);
    return redirect(res, pathTo("bucket", opened));
  }
  if (prefix !== "") return search(exchange, prefix, names);
  const key = access.keyFor(req);
  const totals = new Map(files.buckets.totals().map((total) => [total.bucket, total]));
  const buckets = [];
  // the bucket of a key may have no files yet
  const own = key ? grantsOf(key).flatMap(({ bucket }) => bucket ?? []) : [];
  for (const bucket of [...new Set([...names, ...own])].sort()) {
    const settings = access.may(key, "inspect", bucket) ? files.buckets.settings(bucket) : null;
    const visible = access.visibleNames(key, bucket);
    const shown = visible.isAll ? totals.get(bucket) : { prefixes: visible.prefixes };
    buckets.push({ bucket, files: 0, bytes: 0, ...shown, settings });
    await turn();
  }
  sendFilesPage(context, res, "Files", bucketsPage({ buckets, mayCreate: access.may(key, "configure", null) }));
}

/** `sort` chooses the order. In other orders than `name`, `after` and `rank` say where the page begins. */
export async function showFiles(
  { context, req, res }: FileExchange,
  {
    bucket,
    list,
    from,
    limit,
  }: { readonly bucket: string; readonly list: List; readonly from: string; readonly limit: number },
  query: URLSearchParams,
): Promise<void> {
  const [prefix, name] = [query.get("prefix") ?? "", query.get("after")];
  // Files may be named like a hash. Blobs are not shown here: the credentials may be for this bucket only.
  if (keyIn(prefix) && (await list({ from: "", limit: 1 })).last === "") {
    return redirect(res, `${pathTo("buckets")}?prefix=${prefix}`);
  }
  const order = ORDERS.find((each) => each === (query.get("sort") ?? "name"));
  if (!order) throw new CaskError("BAD_REQUEST", `sort: expected one of ${ORDERS.join(", ")}`);
  const after = name === null ? null : { name, rank: Number(query.get("rank")) };
  const { entries, last } = await (order === "name"
    ? pageByName(list, limit, from)
    : sortedPage(list, limit, order, after));
  const next =
    last && `?${new URLSearchParams({ ...Object.fromEntries(query), after: last.name, rank: `${last.rank}` })}`;
  const { maxUploadBytes, access } = context;
  const key = access.keyFor(req);
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  const rights = {
    mayAdd: access.may(key, "add", bucket, folder),
    mayWrite: access.may(key, "write", bucket, folder),
    mayInspect: access.may(key, "inspect", bucket, ANY_PREFIX),
  };
  const settings = access.may(key, "read", bucket) ? context.files.buckets.settings(bucket) : null;
  const page = { bucket, prefix, entries, order, next, isDeleted: query.has("deleted"), maxUploadBytes, ...rights };
  const body = await filesPage({ ...page, settings });
  await turn(); // joining 3 MB and sending them take about 10 ms each
  sendFilesPage(context, res, `${bucket}/${prefix}`, body);
}

/** Shows the first files of each bucket that begin with `prefix`, or the blob with this key. */
async function search({ context, req, res }: FileExchange, prefix: string, buckets: readonly string[]): Promise<void> {
  const key = keyIn(prefix);
  if (key) context.access.check(req, { need: "inspect", bucket: null }); // the page names nodes
  const blob = key && (await findBlob(context, key, closeSignal(res)));
  if (blob) return sendFilesPage(context, res, "Blob", blobPage(blob));
  const found: FileTable[] = [];
  for (const bucket of buckets) {
    const visible = context.access.visibleNames(context.access.keyFor(req), bucket);
    if (!visible.overlaps(prefix)) continue;
    const { files } = await visible.list((asked) => context.files.list(bucket, asked), {
      prefix,
      limit: FOUND_MAX_COUNT,
    });
    const mayWrite = context.access.may(context.access.keyFor(req), "write", bucket, prefix);
    if (files.length > 0) found.push({ bucket, entries: files.map(entryOf), mayWrite });
  }
  sendFilesPage(context, res, "Search", await searchPage(prefix, found));
}

async function findBlob(context: HttpContext, key: Key, signal: AbortSignal): Promise<FoundReplicas | null> {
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

function sendFilesPage(context: HttpContext, res: ServerResponse, title: string, body: Html): void {
  sendPage(context, res, {
    path: pathTo("buckets"),
    title,
    body,
    hasHeading: true,
    scripts: ["files.js", "uploads.js"],
  });
}
