/**
 * A *rewrite* gives a version other blobs with the same plaintext. Of two copies of a row, the content of the later
 * rewrite wins, whichever copy wins otherwise. So content that has lost once is never needed again (decision 119).
 */
import { hash } from "node:crypto";
import { DAY_MS } from "../../../../core/limits.ts";
import { FORMER_CONTENTS, NEW_CONTENTS } from "../../internal-objects.ts";
import type { ObjectPart } from "../../object-version.ts";
import { isRewritten } from "../../protocol/encryption-protocol.ts";
import type { VersionRecord } from "../../protocol/replication-protocol.ts";
import { columnsOf, isIntact } from "../format/checksum.ts";
import { decodeDetails, decodeHistory, detailsOf } from "../format/codec.ts";
import { type Content, publishedDetails, withContent } from "../format/details-updates.ts";
import { GONE, type NewVersion, OPEN, STATES, type VersionRow } from "../format/stored-row.ts";
import { remember } from "../local-state.ts";
import { mergedTimeOf } from "../merge-rule.ts";
import { idAt, timeOfId } from "../order.ts";
import { liveRowOf, put, rowOf, update } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { changeOf, nextChange } from "../version-vectors.ts";

/** Local state: unused space in the database file may hold the hashes of former contents. */
export const NEEDS_VACUUM = "needs-vacuum";

/** All nodes derive the same id for the row that tracks a blob. */
function idOf({ prefix }: { readonly prefix: string }, part: ObjectPart | undefined): string {
  return (idAt(0) + hash("sha1", prefix + part?.key)).slice(0, 32);
}

/**
 * The pending row of a new blob, by which it is garbage-collected if its rewrite fails. As for a multipart upload, the
 * empty `sha1` makes that wait until all members know of the failure.
 */
export function pendingRowOf(versionId: string, part: ObjectPart): NewVersion {
  const details = JSON.stringify({ parts: [part], sha1: "", modifiedMs: 0 });
  return { id: idOf(NEW_CONTENTS, part), ...NEW_CONTENTS.at(versionId), expiresMs: null, sizeBytes: 0, details };
}

/**
 * Gives a version the blobs of pending rows. Returns false if it has ended or changed since `read`, or one of them has.
 */
export function rewrite(db: SqliteFile, id: string, read: readonly ObjectPart[], content: Content): boolean {
  const row = liveRowOf(db, id);
  if (!row || !isIntact(row) || JSON.stringify(decodeDetails(row.details).parts) !== JSON.stringify(read)) return false;
  const pending = content.parts.map((part) => ({ ...pendingRowOf(id, part), details: '{"parts":[]}' }));
  if (pending.some((each) => rowOf(db, each.id)?.state !== OPEN)) return false;
  // With a publication time, these ends win against a peer that takes the rewrite for abandoned.
  for (const each of pending) put(db, { ...each, details: publishedDetails(each, { atMs: db.nowMs }) }, GONE);
  replaceContent(db, row, content);
  return update(db, id, { removed: 0 });
}

/** Whether a footer or sidecar describes another content of a live version, and no row tracks its blobs. */
export function isUntrackedContent(db: SqliteFile, found: NewVersion): boolean {
  const row = liveRowOf(db, found.id);
  if (!row || !isOtherContent(row, found)) return false;
  const [first] = decodeDetails(found.details).parts;
  return [NEW_CONTENTS, FORMER_CONTENTS].every((kind) => !rowOf(db, idOf(kind, first)));
}

/** Keeps the later of two contents of a version, and retires the other. A rebuild finds them in any order. */
export function adoptContent(db: SqliteFile, found: NewVersion): void {
  if (!isUntrackedContent(db, found)) return;
  const row = rowOf(db, found.id) as VersionRow;
  if (rewriteOf(found) > rewriteOf(row)) {
    replaceContent(db, row, decodeDetails(found.details));
    update(db, row.id, { removed: 0 });
  } else retire(db, row, found.details, rewriteOf(row));
}

/** Gives the local row and a peer's intact copy the later content, and lets `mergeRest` merge them. */
export function mergeContent(db: SqliteFile, theirs: VersionRecord, mergeRest: (row: VersionRecord) => boolean) {
  const own = theirs.state === "open" ? undefined : rowOf(db, theirs.id);
  if (!own || !isOtherContent(own, theirs) || detailsOf(own.details).nonce !== detailsOf(theirs.details).nonce) {
    return mergeRest(theirs);
  }
  if (rewriteOf(theirs) > rewriteOf(own)) {
    replaceContent(db, own, decodeDetails(theirs.details));
    mergeRest(theirs);
  } else {
    retire(db, own, theirs.details, rewriteOf(own));
    if (!mergeRest({ ...theirs, details: withContent(columnsOf(theirs), decodeDetails(own.details)) })) return false;
  }
  // A mix of both copies is a change of its own. If the version has ended, it has other blobs to remove.
  const { details, state } = rowOf(db, own.id) as VersionRow;
  const isTheirs = details === theirs.details && STATES[state] === theirs.state;
  return update(db, own.id, { removed: 0 }, "TRUE", isTheirs ? changeOf(db, theirs) : undefined);
}

function rewriteOf({ details }: { readonly details: string }): string {
  return isRewritten(details) ? (detailsOf(details).rewrite ?? "") : "";
}

function isOtherContent(row: VersionRow, other: NewVersion): boolean {
  const isSameVersion = row.bucket === other.bucket && row.name === other.name && row.size === other.sizeBytes;
  return isSameVersion && row.state !== OPEN && isIntact(row) && rewriteOf(row) !== rewriteOf(other);
}

/** The caller must give the row a change number. */
function replaceContent(db: SqliteFile, row: VersionRow, content: Content): void {
  retire(db, row, row.details, content.rewrite ?? "");
  db.run("UPDATE versions SET details = ? WHERE id = ?", withContent(row, content), row.id);
}

/**
 * Hands the blobs in `details` to an ended row, so that running downloads and backups can still read them. `replacedBy`
 * is the `rewrite` of the content that has won.
 */
function retire(db: SqliteFile, version: VersionRow, details: string, replacedBy: string): void {
  remember(db, NEEDS_VACUUM, true);
  const { parts, sha1, encryption } = decodeDetails(details);
  const id = idOf(FORMER_CONTENTS, parts[0]);
  if (rowOf(db, id)) return;
  const withoutHashes = JSON.stringify({
    parts: parts.map(({ key, sizeBytes, blobBytes }) => ({ key, sizeBytes, blobBytes })),
    sha1: sha1 === "" ? "" : undefined, // a peer may complete a multipart upload again
    encryption: encryption && { key: encryption.key },
  });
  const row = {
    id,
    ...FORMER_CONTENTS.at(version.id),
    expiresMs: null,
    sizeBytes: version.size,
    details: withoutHashes,
  };
  const atMs = mergedTimeOf(decodeHistory({ id: version.id, details }).publication);
  put(db, { ...row, details: publishedDetails(row, { atMs }) }, GONE, nextChange(db), endOfContent(db, replacedBy));
}

/**
 * Returns when a content was replaced.
 *
 * A node that returns after days learns of a rewrite whose row for the former content all others have purged. If that
 * content ended only now, it would escape the `cask purge` that followed the rewrite, and stay on disk for another keep
 * period. So it ends at the time of the rewrite. A recent one ends now instead: the time in `rewrite` is when the
 * copying began, and a backup that has begun since then must still hold the former blobs.
 */
function endOfContent(db: SqliteFile, replacedBy: string): number {
  const rewriteMs = timeOfId(replacedBy);
  return rewriteMs < db.nowMs - DAY_MS ? rewriteMs : db.changedMs;
}
