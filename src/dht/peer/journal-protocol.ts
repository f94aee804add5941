/** `POST /local/uploads/`, with which a backup learns of new standalone blobs. */

import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";

export const JOURNAL_PAGE_MAX_COUNT = 2_000;

/** The position after the first `count` entries of a journal. Each start of a node gives its journal a new id. */
export interface JournalCursor {
  readonly id: string;
  readonly count: number;
}

/** The cursor of each member, by UUID. */
export type JournalCursors = Readonly<Record<string, JournalCursor>>;

export interface JournalPage {
  readonly keys: readonly Key[];
  readonly next: JournalCursor;
  /** The number of entries after `next`. */
  readonly remainingCount: number;
  /** Whether the node may have acknowledged blobs between the given cursor and this page. */
  readonly hasGap: boolean;
  /** The node's `membersDigest`. A member that only it knows has a journal too. */
  readonly members: string;
}

const COUNT = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const CURSOR = v.object({ id: v.string(), count: COUNT });
const PAGE = v.object({
  keys: v.array(v.custom<Key>((key) => typeof key === "string" && isKey(key))),
  next: CURSOR,
  remainingCount: COUNT,
  hasGap: v.boolean(),
  members: v.string(),
});

export function parseJournalCursor(value: unknown): JournalCursor | undefined {
  if (value === undefined || v.is(CURSOR, value)) return value;
  throw new CaskError("BAD_REQUEST", "after: expected the id of a journal, and a count");
}

export function parseJournalPage(value: unknown): JournalPage {
  if (v.is(PAGE, value)) return value;
  throw new CaskError("PEER_FAILED", "unexpected response: no page of a journal");
}
