/**
 * A row moves to a later number with each change. Its *stamps* never move: one names the change that published it,
 * and another the change that expired, evicted or destroyed it. Each stamp is one event.
 */

import { SYSTEM_BUCKET } from "../../object-version.ts";
import type { Vector } from "../../protocol/replication-protocol.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { type Change, nextChange } from "../version-vectors.ts";

/** The number in a stamp has this many hexadecimal digits, so that the stamps of a series sort as texts. */
export const NUMBER_CHARS = 10;

export function stampAt(series: string, number: number): string {
  return `${series}:${number.toString(16).padStart(NUMBER_CHARS, "0")}`;
}

export function parseStamp(stamp: string): { readonly series: string; readonly number: number } {
  return { series: stamp.slice(0, -NUMBER_CHARS - 1), number: Number.parseInt(stamp.slice(-NUMBER_CHARS), 16) };
}

/** `change` must originate on this node, and defaults to a fresh number. The system bucket has no events. */
export function newStamp(db: SqliteFile, bucket: string, change?: Change): string | undefined {
  return bucket === SYSTEM_BUCKET ? undefined : stampAt(db.series, (change ?? nextChange(db)).number);
}

/** Whether a version vector includes a stamp. Pass the vector through `expanded` first. */
export function hasStamp(vector: Vector, stamp: string): boolean {
  const { series, number } = parseStamp(stamp);
  return number <= (vector[series] ?? 0);
}
