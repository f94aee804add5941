import { Pacer } from "../../../core/async/steps.ts";
import { hasCode, messageOf } from "../../../core/errors.ts";
import { type Key, parseKey } from "../../../core/key.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { withConditions } from "../../access/caller.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { pathTo } from "../../schemas/routes.ts";
import { admitList } from "../../serving/authorize.ts";
import { type FoundReplicas, findReplicas } from "../../serving/blobs.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { entryOf, type ObjectTable, type TableEntry } from "../buckets/object-table.ts";
import { blobPage, type ObjectSearch, searchPage } from "../buckets/objects-page.ts";
import { redirect } from "../routes.ts";
import { type ListPage, SCANNED_MAX_COUNT, stepsOf } from "./long-lists.ts";
import { permissionsIn, sendObjectsPage, withDeletionTimes } from "./tables.ts";

/** The most objects that a search shows from each bucket. */
const FOUND_MAX_COUNT = 100;

/** About so many rows are in memory during a search: one step of its scan, and what it has found. */
const SEARCH_HELD_COUNT = 1_000;

const INSPECTING = { action: "cask:Inspect", bucket: null } as const;

/** `GET /files/<bucket>/?search=<text>&prefix=<folder>`. With `deleted`, it searches the deleted objects. */
export async function showSearch(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const text = query.get("search") ?? "";
  const folder = query.get("prefix") ?? "";
  const isDeleted = query.has("deleted");
  const isAnywhere = query.get("match") !== "start";
  if (text !== "" && (isAnywhere || keyIn(text))) {
    return search(exchange, { text, isAnywhere, within: { bucket, folder, isDeleted } }, async () => [bucket]);
  }
  const listing = new URLSearchParams({ prefix: folder + text, ...(isDeleted && { deleted: "" }) });
  redirect(exchange.res, `${pathTo("bucket", bucket)}?${listing}`);
}

/** Shows the first objects of each bucket that match. A hash may also be that of a blob. */
export async function search(
  exchange: ObjectExchange,
  typed: ObjectSearch,
  listBuckets: () => Promise<readonly string[]>,
): Promise<void> {
  const { context, res } = exchange;
  const hash = keyIn(typed.text);
  const asked = hash ? { ...typed, text: typed.text.trim() } : typed;
  const signal = listingSignal(res, context.clock);
  const { blob, problem: blobProblem } = await findBlob(exchange, hash, signal);
  let found: FoundObjects = { tables: [], isComplete: true };
  let problem = blobProblem;
  try {
    found = await findObjects(exchange, asked, await listBuckets(), signal);
  } catch (error) {
    if (!blob || !hasCode(error, "DONT_KNOW")) throw error;
    problem = `Object keys were not searched: ${messageOf(error)}.`;
  }
  const { tables, isComplete } = found;
  const hasOnlyBlob = blob && tables.length === 0 && isComplete && problem === undefined;
  if (hasOnlyBlob) sendObjectsPage(context, res, "Blob", blobPage(blob));
  else sendObjectsPage(context, res, "Search", await searchPage({ ...asked, isComplete, blob, problem }, tables));
}

interface FoundObjects {
  readonly tables: readonly ObjectTable[];
  readonly isComplete: boolean;
}

async function findObjects(
  exchange: ObjectExchange,
  { text, isAnywhere, within }: ObjectSearch,
  buckets: readonly string[],
  signal: AbortSignal,
): Promise<FoundObjects> {
  const { context, req } = exchange;
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const isDeleted = within?.isDeleted === true;
  const prefix = (within?.folder ?? "") + (isAnywhere ? "" : text);
  const plain = (some: string) => some.normalize().toLowerCase();
  const wanted = isAnywhere ? plain(text) : "";
  await holdPage(req, SEARCH_HELD_COUNT);
  const tables: ObjectTable[] = [];
  let left = SCANNED_MAX_COUNT;
  let isComplete = true;
  for await (const bucket of new Pacer(context.clock, signal).each(buckets)) {
    const visible = isDeleted
      ? admitList(exchange, bucket, "past", { prefix, delimiter: "" })
      : access.listFilter(withConditions(caller, { prefix }), { action: "s3:ListBucket", bucket, without: "bucket" });
    if (!visible.overlaps(prefix)) continue;
    const all = (some: ListQuery) => objects.lookup[isDeleted ? "listDeleted" : "list"](bucket, some);
    const list: ListPage = (part) => visible.list(all, { ...part, prefix, signal });
    const entries: TableEntry[] = [];
    let hasEnded = false;
    for await (const step of stepsOf(
      isDeleted ? withDeletionTimes(context, list) : list,
      isAnywhere ? left : FOUND_MAX_COUNT,
    )) {
      entries.push(...step.files.filter(({ name }) => plain(name.slice(prefix.length)).includes(wanted)).map(entryOf));
      left -= step.files.length;
      hasEnded = step.next === null && entries.length <= FOUND_MAX_COUNT;
      if (entries.length >= FOUND_MAX_COUNT) break;
      signal.throwIfAborted();
    }
    isComplete &&= hasEnded;
    if (entries.length === 0) continue;
    const permissions = permissionsIn(context, caller, bucket, prefix);
    tables.push({ bucket, entries: entries.slice(0, FOUND_MAX_COUNT), isDeleted, ...permissions });
  }
  return { tables, isComplete };
}

/** The page of a blob names nodes, so only those who may inspect them get it. */
async function findBlob(
  { context, req }: ObjectExchange,
  hash: Key | null,
  signal: AbortSignal,
): Promise<{ blob: FoundReplicas | null; problem?: string }> {
  const { access } = context;
  if (!hash) return { blob: null };
  if (!access.may(access.callerOf(req), INSPECTING)) {
    return { blob: null, problem: "Only object keys were searched, because your access key may not look up blobs." };
  }
  access.check(req, INSPECTING);
  try {
    return { blob: await findReplicas(context, hash, signal) };
  } catch (error) {
    if (hasCode(error, "NOT_FOUND")) return { blob: null };
    if (!hasCode(error, "DONT_KNOW")) throw error;
    return { blob: null, problem: `A blob with this hash may exist: ${messageOf(error)}.` };
  }
}

/** People may search for a hash without "sha1:", and paste it with spaces around it. */
export function keyIn(text: string): Key | null {
  const [, hash] = /^(?:sha1:)?([0-9a-f]{40})$/i.exec(text.trim()) ?? [];
  return hash === undefined ? null : parseKey(`sha1:${hash.toLowerCase()}`);
}
