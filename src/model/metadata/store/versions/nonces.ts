/**
 * A row that reuses an id needs a greater nonce than all former rows with that id, or a peer that still has one of them
 * keeps it instead (`merge-rule.ts`). The time does not ensure that: a former nonce may be far in the future, because
 * one clock that was ahead pushes all later ids there.
 *
 * The delete marker of an expiry gets no nonce. Two nodes may write it independently, and the older marker could then
 * have the greater nonce, and undo a user's deletion of the newer one. The price is a rare case: if a peer still has
 * the ended row of a restored marker with that id, it lacks the new marker until anti-entropy repairs that.
 */

import { isIntact } from "../format/checksum.ts";
import { ID_TIME_CHARS, idAt, timeOfId } from "../order.ts";
import { raise, valueIn } from "../registers.ts";
import { rowOf } from "../rows.ts";
import type { SqliteFile } from "../sqlite-file.ts";

/** The greatest time in the nonces of purged rows. It is replicated, because a new node never gets those rows. */
const PURGED_NONCE = "purged-nonce";

/** Must be called in the transaction that purges these rows, before it deletes them. */
export function notePurgedNonces(db: SqliteFile, rows: readonly { readonly id: string }[]): void {
  raise(db, PURGED_NONCE, Math.max(0, ...rows.map(({ id }) => nonceTimeOf(db, id))));
}

/** Returns `proposed`, which has the form of an id, with a later time if it needs that to win under this id. */
export function newNonce(db: SqliteFile, id: string, proposed: string): string {
  const formerMs = Math.max(nonceTimeOf(db, id), valueIn(db, PURGED_NONCE) ?? 0);
  return timeOfId(proposed) > formerMs ? proposed : idAt(formerMs + 1) + proposed.slice(ID_TIME_CHARS);
}

/** Returns 0 if the row has no nonce or is found damaged. A wrong time would stay in the register for ever. */
function nonceTimeOf(db: SqliteFile, id: string): number {
  const select = "SELECT details ->> '$.nonce' FROM versions WHERE id = ? AND json_valid(details)";
  const [nonce] = db.getColumns<[nonce: unknown]>(select, id) ?? [];
  if (typeof nonce !== "string") return 0;
  const row = rowOf(db, id);
  return row && isIntact(row) ? timeOfId(nonce) || 0 : 0;
}
