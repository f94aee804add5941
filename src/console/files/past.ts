import { CaskError } from "../../core/errors.ts";
import { ANY_PREFIX } from "../../core/grants.ts";
import type { ListQuery } from "../../files/lookup.ts";
import { nameAfter } from "../../files/names.ts";
import { AS_OF } from "../../protocol/files.ts";
import { pathTo } from "../../protocol/routes.ts";
import type { FileExchange } from "../../serving/context.ts";
import { timeIn } from "../../serving/earlier-files.ts";
import { pastPage } from "../buckets/history-page.ts";
import { sendPage } from "../routes.ts";

const PAGE_COUNT = 1_000;
const DEFAULT_AGE_MS = 3_600_000;

/** `GET /files/<bucket>/?as_of=<time>&prefix=<folder>` in a browser. Without a time: an hour ago. */
export async function showPast({ context, req, res }: FileExchange, bucket: string, query: URLSearchParams) {
  const { access, files } = context;
  access.check(req, { need: "inspect", bucket, scope: ANY_PREFIX });
  const [key, prefix, nowMs] = [access.keyFor(req), query.get("prefix") ?? "", files.backups.wallMs()];
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1);
  // The field for the time has whole seconds.
  const atMs = query.get(AS_OF) ? timeIn(query) : Math.floor((nowMs - DEFAULT_AGE_MS) / 1_000) * 1_000;
  if (atMs > nowMs + 60_000) throw new CaskError("BAD_REQUEST", "that time is in the future: enter a time in UTC");
  const all = (some: ListQuery) => files.history.listAt(bucket, some, atMs);
  const part = {
    prefix: folder,
    delimiter: "/",
    from: nameAfter(query.get("after") ?? "", folder, "/"),
    limit: PAGE_COUNT,
  };
  const body = pastPage({
    ...{ bucket, folder, atMs, keptSinceMs: files.history.keptSinceMs(bucket) },
    listing: await access.visibleNames(key, bucket, "inspect").list(all, part),
    mayWrite: access.may(key, "write", bucket, folder),
    hasSettings: access.may(key, "read", bucket),
  });
  const title = `History of ${bucket}/${folder}`;
  sendPage(context, res, { path: pathTo("buckets"), title, body, hasHeading: true, scripts: ["rollback.js"] });
}
