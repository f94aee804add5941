import { CaskError } from "../../../core/errors.ts";
import { keyAfter } from "../../../model/metadata/object-key.ts";
import { isDeleteMarker, lockOf, type ObjectVersion, type Version } from "../../../model/metadata/object-version.ts";
import type { Listing } from "../../../model/metadata/store/lists.ts";
import { ScanBudget } from "../../../model/metadata/store/scan-budget.ts";
import type { ChangedObject, EarlierObject } from "../../../model/metadata/store/versions/point-in-time.ts";
import type { ListedVersion } from "../../../model/metadata/store/versions/versions.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { assertKnown, sendJson } from "../../http/transfer/responses.ts";
import { AS_OF, VERSION_ID } from "../../schemas/files.ts";
import { admitList, onlyForWriters } from "../../serving/authorize.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { ofDeletedBucket, timeIn } from "../../serving/earlier-files.ts";

type HistoryEntry = Version & Partial<Pick<ChangedObject, "change" | "isMadePublic">>;

export function asksForHistory(query: URLSearchParams): boolean {
  return query.has(VERSION_ID) || query.has(AS_OF);
}

/** `GET /files/<bucket>/<name>?version_id=…` or `?as_of=…`. Public read access does not extend to earlier versions. */
export async function findEarlier(
  { context, req, res }: ObjectExchange,
  { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
  query: URLSearchParams,
): Promise<ObjectVersion> {
  context.access.check(req, { action: "s3:GetObjectVersion", bucket, scope: name, ...NEVER_PUBLIC });
  const { history } = context.objects;
  const id = query.get(VERSION_ID);
  if (id !== null && query.has(AS_OF)) throw new CaskError("BAD_REQUEST", `send ${VERSION_ID} or ${AS_OF}, not both`);
  const found = await (id === null
    ? history.findAt(bucket, name, timeIn(query), listingSignal(res, context.clock))
    : history.findKept({ bucket, name, id }));
  const caller = context.access.callerOf(req);
  if (!context.access.history.mayRead(caller, found)) throw ofDeletedBucket();
  if (found.state !== "live" && !context.access.mayUndo(caller, bucket, name)) throw onlyForWriters();
  return { ...found, expiresMs: null };
}

/** `GET /files/<bucket>/?versions`, `?as_of=…`, and `?as_of=…&changes`. */
export async function listHistory(
  { context, req, res }: ObjectExchange,
  bucket: string,
  query: URLSearchParams,
  limit: number,
): Promise<void> {
  const { history } = context.objects;
  const own = query.has("versions") ? ["versions", "after_version"] : [AS_OF, "changes"];
  assertKnown("parameter", query.keys(), ["prefix", "delimiter", "after", "limit", ...own]);
  const prefix = query.get("prefix") ?? "";
  const delimiter = query.get("delimiter") ?? "";
  const after = query.get("after") ?? "";
  const id = query.get("after_version") ?? "";
  const below = id === "" ? undefined : { name: after, id };
  const all = (some: ListQuery): Promise<Listing<HistoryEntry>> => {
    if (query.has("versions")) return history.list(bucket, { ...some, below, withEnded: true });
    return history[query.has("changes") ? "listChanges" : "listAt"](bucket, some, timeIn(query));
  };
  const times = { now: isoOf(context.objects.backups.wallMs()), kept_since: isoOf(history.keptSinceMs(bucket)) };
  const from = below ? after : keyAfter(after, prefix, delimiter);
  const visible = admitList({ context, req }, bucket, query.has("versions") ? "versions" : "past", {
    prefix,
    delimiter,
  });
  await holdPage(req, limit);
  // A short page could end at a key inside a common prefix, and a policy may allow only listings that hide such keys.
  const budget = query.has("versions") || delimiter !== "" ? undefined : new ScanBudget(context.clock);
  const asked = { prefix, delimiter, from, limit, budget, signal: listingSignal(res, context.clock) };
  const { files, folders, next, last } = await visible.list(all, asked);
  const lastVersion = next !== null && query.has("versions") ? files.at(-1) : undefined;
  const more = {
    next: next === null ? null : last,
    ...(lastVersion?.name === last && { next_version: lastVersion.id }),
  };
  // Clients undo each entry of `files`, and a change of the ACL alone can't be undone.
  const shown = files.filter(({ change }) => change !== "acl").map(versionJson);
  const madePublic = files.filter(({ isMadePublic }) => isMadePublic).map(({ name }) => name);
  const publicity = madePublic.length > 0 && { made_public: madePublic };
  sendJson(res, 200, { bucket, ...times, files: shown, folders, ...publicity, ...more });
}

export function versionJson(
  version: Version &
    Partial<
      Pick<ListedVersion, "isLatest"> & Pick<ChangedObject, "change" | "etag"> & Pick<EarlierObject, "isUncertain">
    >,
) {
  const { name, id, state, isLatest, change, etag } = version;
  const { retention, legalHold } = lockOf(version);
  const liveState = isLatest ? "current" : "old";
  return {
    name,
    version_id: id,
    since: isoOf(version.publication.clockReadingsMs[0] as number),
    ...(isDeleteMarker(version)
      ? { deleted: true }
      : { size: version.sizeBytes, sha1: version.details.sha1, modified: isoOf(version.details.modifiedMs) }),
    ...(isLatest !== undefined && { state: state === "gone" ? "ended" : liveState }),
    ...(!isDeleteMarker(version) && version.details.acl && { acl: version.details.acl }),
    ...(retention && { retention: { mode: retention.mode, until: isoOf(retention.untilMs) } }),
    ...(legalHold && { legal_hold: true }),
    uncertain: version.isUncertain,
    change,
    current_etag: etag,
  };
}

function isoOf(ms: number): string {
  return new Date(Math.max(ms, 0)).toISOString();
}
