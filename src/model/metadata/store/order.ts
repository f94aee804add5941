/** The order of an object's versions, defined in TypeScript and in SQL. A property test checks that the two agree. */

import type { Order, Version } from "../object-version.ts";

/** A version id begins with its time in milliseconds, in this many hexadecimal digits. */
export const ID_TIME_CHARS = 12;

/** Returns the id prefix of versions that are created at this time. */
export function idAt(ms: number): string {
  return Math.max(0, Math.floor(ms)).toString(16).padStart(ID_TIME_CHARS, "0");
}

export function timeOfId(id: string): number {
  return Number.parseInt(id.slice(0, ID_TIME_CHARS), 16);
}

/** A restored version whose id has ended gets one that begins with the same characters. */
const STEM_CHARS = 24;

/** Returns the part of an id that a version shares with its restored copies. */
export function stemOf(id: string): string {
  return id.slice(0, STEM_CHARS);
}

export type Ordered = Pick<Version, "id" | "publication">;

/** Sorts before all rows, even one that a conditional write has created under an unused key. */
export const LOWEST_ORDER: Order = { baseMs: 0, baseId: "", step: 0 };

/** Returns the order right after another one. Every later unconditional write still sorts after it. */
export function orderAfter({ baseMs, baseId, step }: Order): Order {
  return { baseMs, baseId, step: step + 1 };
}

export function compareOrders(a: Ordered, b: Ordered): number {
  const first = a.publication.order;
  const second = b.publication.order;
  return (
    first.baseMs - second.baseMs ||
    compareTexts(first.baseId, second.baseId) ||
    first.step - second.step ||
    compareTexts(a.id, b.id)
  );
}

/** Compares ids, stamps and nonces. A missing one sorts first. */
export function compareTexts(a = "", b = ""): number {
  return a < b ? -1 : Number(a > b);
}

/** SQL for a string that sorts rows as `compareOrders` does. Stored indexes use it, so it must not change. */
export const RANK = `(CASE
  WHEN details ->> '$.order' IS NOT NULL
    THEN printf('%012x%-32s%08x', details ->> '$.order[0]', details ->> '$.order[1]', details ->> '$.order[2]')
  WHEN details ->> '$.shownMs' IS NOT NULL THEN printf('%012x%s00000000', details ->> '$.shownMs', id)
  ELSE substr(id, 1, 12) || id || '00000000' END || id)`;

/**
 * Like `RANK`, for sorting ended rows among the others. A conditional write to an unused key has the lowest order, so
 * its time counts instead. A malformed row can't prevent building the index, and sorts as the latest, where readers
 * notice it. A stored index uses this text, so it must not change.
 */
export const ENDED_RANK = `(CASE
  WHEN NOT json_valid(details) THEN 'z' || id
  WHEN details ->> '$.order[0]' IS 0 THEN printf('%012x%s00000000', details ->> '$.shownMs', id) || id
  ELSE ${RANK} END)`;
