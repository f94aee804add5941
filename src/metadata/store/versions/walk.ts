/** Iterates over object keys and their rows, for version listings and point-in-time listings. */

import type { ObjectLocation } from "../../../peer/metadata-protocol.ts";
import type { Version } from "../../object-version.ts";
import { decodeVersion, withoutParts } from "../codec.ts";
import { after, type Listing, type ListOptions, ROW_CHARS, STEP_CHARS } from "../lists.ts";
import { RANK } from "../order.ts";
import { HAS_ENDED, PUBLISHED_MS } from "../predicates.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { LIVE, NONCURRENT, type VersionRow } from "../stored-row.ts";

/** The most keys that one listing step reads. Other requests run between steps. */
const STEP_COUNT = 200;

/** Parses a row, and adds its size to the work of the current step. */
export type Parse = (row: VersionRow) => Version;

/** Sorts after every rank. */
export const TOP = "~";

/** Sets of rows, each with its index. */
export const CURRENT = `INDEXED BY live WHERE state = ${LIVE}`;
export const OLD = `INDEXED BY kept WHERE state = ${NONCURRENT}`;
export const ENDED = `INDEXED BY deleted_names WHERE ${HAS_ENDED}`;

/**
 * Like `RANK`, for sorting ended rows among the others. A conditional write to an unused key has the lowest order, so
 * its time counts instead. Noncurrent versions keep the order of their index.
 */
export const PAST_RANK = `iif(state <> ${NONCURRENT} AND details ->> '$.order[0]' IS 0,
  printf('%012x%s00000000', ${PUBLISHED_MS}, id) || id, ${RANK})`;

/** Returns an object's rows below a rank, latest first. */
export function rowsOf(
  db: SqliteFile,
  sets: readonly string[],
  { bucket, name }: ObjectLocation,
  below = TOP,
): Iterable<VersionRow> {
  const hasEnded = sets.some((set) => set.startsWith(ENDED));
  const selects = sets.map((set) => {
    const rank = hasEnded && !set.startsWith(OLD) ? PAST_RANK : RANK;
    return `SELECT *, ${rank} AS rank FROM versions ${set} AND bucket = :bucket AND name = :name AND ${rank} < :below`;
  });
  return db.iterate<VersionRow>(`${selects.join(" UNION ALL ")} ORDER BY rank DESC`, { bucket, name, below });
}

/**
 * Lists one step. If it stops at its work limit, `next` is after the last key. If the page fills up before all entries
 * of a key are listed, `next` is that key.
 */
export function listKeys<T extends Version>(
  db: SqliteFile,
  bucket: string,
  sets: readonly string[],
  {
    prefix = "",
    delimiter = "",
    from = "",
    limit,
    withParts = false,
    inSteps = true,
    mustPause,
    isHidden,
  }: ListOptions,
  entriesOf: (name: string, parse: Parse) => Iterable<T>,
): Listing<T> {
  const range = "bucket = :bucket AND name >= :from AND name < :end ORDER BY name LIMIT 1";
  const firsts = sets.map((set) => `SELECT * FROM (SELECT name FROM versions ${set} AND ${range})`);
  const sql = `SELECT min(name) AS name FROM (${firsts.join(" UNION ALL ")})`;
  const end = after(prefix) ?? new Uint8Array(); // greater than any text
  const page = { files: [] as T[], folders: [] as string[], last: "" };
  const isFull = () => page.files.length + page.folders.length === limit;
  let chars = 0;
  const parse: Parse = (row) => {
    const details = row.details;
    chars += details.length + ROW_CHARS;
    return decodeVersion(row, withParts ? details : withoutParts(details));
  };
  /** Returns where to continue. */
  const add = (name: string): string | null => {
    const at = delimiter === "" ? -1 : name.indexOf(delimiter, prefix.length);
    for (const entry of entriesOf(name, parse)) {
      if (isHidden?.(entry)) continue;
      if (isFull()) return name;
      page.last = at < 0 ? name : name.slice(0, at + delimiter.length);
      if (at < 0) page.files.push(entry);
      else if (page.folders.push(page.last)) return after(page.last);
    }
    return `${name}\0`;
  };
  let next: string | null = Buffer.compare(Buffer.from(from), Buffer.from(prefix)) > 0 ? from : prefix;
  db.checked(() => {
    for (let count = 0; next !== null && (!inSteps || (count < STEP_COUNT && chars <= STEP_CHARS)); count++) {
      if (!isFull() && mustPause?.()) break;
      const [first]: Iterable<{ name: string | null }> = db.iterate<{ name: string | null }>(sql, {
        bucket,
        from: next,
        end,
      });
      const name: string | null = first?.name ?? null;
      next = name === null ? null : add(name);
      if (next === name) break;
    }
  });
  return { ...page, next };
}
