/** The order of an object's versions, defined in TypeScript and in SQL. A property test checks that the two agree. */
import type { ObjectDetails } from "../object-version.ts";
import type { Row } from "./sqlite-file.ts";

/** A version id begins with its time in milliseconds, in this many hexadecimal digits. */
export const ID_TIME_CHARS = 12;

/** Returns the id prefix of versions that are created at this time. */
export function idAt(ms: number): string {
  return Math.max(0, Math.floor(ms)).toString(16).padStart(ID_TIME_CHARS, "0");
}

export interface Ordered {
  readonly id: string;
  readonly details: Pick<ObjectDetails, "shownMs" | "order">;
}

export function publishedIn(row: Row): Ordered {
  return { id: row["id"] as string, details: JSON.parse(row["details"] as string) };
}

/** The time by which a version is ordered. After clock skew, it may be ahead of `timesOf`. */
export function publishedMsOf({ id, details }: Ordered): number {
  return details.shownMs ?? Number.parseInt(id.slice(0, ID_TIME_CHARS), 16);
}

export type Order = NonNullable<ObjectDetails["order"]>;

/** The version with the greatest order is current. An unconditional write is ordered by its publication time. */
export function orderOf(version: Ordered): Order {
  return version.details.order ?? [publishedMsOf(version), version.id, 0];
}

export function compareOrders(a: Ordered, b: Ordered): number {
  const [aMs, aTie, aStep] = orderOf(a);
  const [bMs, bTie, bStep] = orderOf(b);
  const byText = (x: string, y: string) => (x < y ? -1 : Number(x > y));
  return aMs - bMs || byText(aTie, bTie) || aStep - bStep || byText(a.id, b.id);
}

/** SQL for a string that sorts rows as `compareOrders` does. Stored indexes use it, so it must not change. */
export const RANK = `(CASE
  WHEN details ->> '$.order' IS NOT NULL
    THEN printf('%012x%-32s%08x', details ->> '$.order[0]', details ->> '$.order[1]', details ->> '$.order[2]')
  WHEN details ->> '$.shownMs' IS NOT NULL THEN printf('%012x%s00000000', details ->> '$.shownMs', id)
  ELSE substr(id, 1, 12) || id || '00000000' END || id)`;
