/**
 * A row that reuses an id needs a greater nonce than all former rows with that id, or a peer that still has one of them
 * keeps it instead (`merge-rule.ts`). The time does not ensure that: a former nonce may be far in the future, because
 * one clock that was ahead pushes all later ids there.
 */

import { isIntact } from "../format/checksum.ts";
import { detailsOf } from "../format/codec.ts";
import { ID_TIME_CHARS, idAt, timeOfId } from "../order.ts";
import { raise, valueIn } from "../registers.ts";
import { rowOf } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";

/** The greatest time in the nonces of purged rows. It is replicated, because a new node never gets those rows. */
const PURGED_NONCE = "purged-nonce";

/** Must be called in the transaction that purges rows with these nonces. */
export function notePurgedNonces(db: SqliteFile, nonces: readonly (string | null)[]): void {
  raise(db, PURGED_NONCE, Math.max(0, ...nonces.map(timeOfNonce)));
}

/** Returns a nonce that wins against all former rows with this id, or undefined if none of them can have had one. */
export function winningNonce(db: SqliteFile, id: string): string | undefined {
  const row = rowOf(db, id);
  const storedMs = row && isIntact(row) ? timeOfNonce(detailsOf(row.details).nonce) : 0;
  const formerMs = Math.max(storedMs, valueIn(db, PURGED_NONCE) ?? 0);
  return formerMs > 0 ? idAt(formerMs + 1) : undefined;
}

/** Returns `proposed`, which has the form of an id, with a later time if it needs that to win under this id. */
export function newNonce(db: SqliteFile, id: string, proposed: string): string {
  const winning = winningNonce(db, id);
  return winning === undefined || proposed >= winning ? proposed : winning + proposed.slice(ID_TIME_CHARS);
}

/** A damaged nonce counts as none. */
function timeOfNonce(nonce: string | null | undefined): number {
  return typeof nonce === "string" ? timeOfId(nonce) || 0 : 0;
}
