/**
 * Iterates over object keys, for version listings and point-in-time listings. A step has one of three results:
 *
 * - *Complete*: the page is full, or there is no further key.
 * - *Paused*: the step has had its share of the thread, because it has examined STEP_COUNT keys, has parsed STEP_CHARS,
 *   or `mustPause` says so. The caller lets other requests run, and then goes on with the same page, from `next` or by
 *   `resume`.
 * - *Short*: the whole request has spent its `budget` on keys that had nothing to list. The client gets the page as it
 *   is, with `isShort`, and must ask for more. That names the last examined key, so it happens only where the client
 *   may see that key.
 */

import { isBelow } from "../../../../core/grants.ts";
import type { Version } from "../../object-version.ts";
import { decodeVersion, withoutParts } from "../format/codec.ts";
import type { VersionRow } from "../format/stored-row.ts";
import { after, compareKeys, type Listing, type ListOptions, type ListStep, ROW_CHARS, STEP_CHARS } from "../lists.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { latestRow, MAY_PAUSE, type MayPause, type RowCondition, type RowSet, SKIP_COUNT } from "./key-rows.ts";

/** The most keys that one listing step examines. Other requests run between steps. */
const STEP_COUNT = 200;

/** Examining a key takes about as long as passing over so many rows. */
const KEY_COST_ROWS = 10;

/** Parses a row, and adds its size to the work of the current step. */
export type Parse = (row: VersionRow) => Version;

/** Rows whose keys a listing examines. */
export interface KeySource extends RowSet {
  /** A shortcut: a key must have no entries if all its rows in all sources are skippable. It may still be examined. */
  readonly skippable?: RowCondition;
}

type EntriesOf<Entry> = (name: string, parse: Parse) => Iterable<Entry | MayPause>;

/**
 * Lists one step. If it stops at its work limit, `next` is after the last key. If the page fills up before all entries
 * of a key are listed, `next` is that key.
 */
export function listKeys<Entry extends Version>(
  db: SqliteFile,
  bucket: string,
  sources: readonly KeySource[],
  options: ListOptions,
  entriesOf: EntriesOf<Entry>,
): ListStep<Entry> {
  const walk = new KeyWalk(db, bucket, sources, options, entriesOf).run();
  const resume = (): ListStep<Entry> => {
    // Without the snapshot, a write could move a row from a source that is read later into one that was read before.
    const { done, value } = db.inSnapshot(() => walk.next());
    return done ? value : { files: [], folders: [], next: options.from ?? "", last: "", resume };
  };
  return resume();
}

class KeyWalk<Entry extends Version> {
  private readonly db: SqliteFile;
  private readonly bucket: string;
  private readonly sources: readonly KeySource[];
  private readonly options: ListOptions;
  private readonly entriesOf: EntriesOf<Entry>;
  private readonly end: string | Uint8Array;
  private readonly page = { files: [] as Entry[], folders: [] as string[], last: "" };
  /** The next key of each source in the current snapshot, or null if it has no more. */
  private readonly upcoming = new Map<KeySource, string | null>();
  private chars = 0;

  constructor(
    db: SqliteFile,
    bucket: string,
    sources: readonly KeySource[],
    options: ListOptions,
    entriesOf: EntriesOf<Entry>,
  ) {
    this.db = db;
    this.bucket = bucket;
    this.sources = sources;
    this.options = options;
    this.entriesOf = entriesOf;
    const ends = [options.end, after(options.prefix ?? "")].filter((end) => typeof end === "string");
    this.end = ends.sort(compareKeys)[0] ?? new Uint8Array(); // greater than any text
  }

  /** Yields when it must pause at a position that `next` can't express. */
  *run(): Generator<void, Listing<Entry>> {
    const { prefix = "", delimiter = "", from = "", inSteps = true, mustPause, budget } = this.options;
    let next: string | null = compareKeys(from, prefix) > 0 ? from : prefix;
    for (let count = 0; next !== null && (!inSteps || (count < STEP_COUNT && this.chars <= STEP_CHARS)); count++) {
      // With a full page, the walk only finds out whether more follows.
      if (this.isFull()) yield* this.pauseIfDue();
      else if (mustPause?.()) break;
      const name = this.nextKey(next);
      if (name === null) return { ...this.page, next: null };
      const lastBefore = this.page.last;
      next = yield* this.add(name);
      if (next === name) break;
      if (this.page.last !== lastBefore) continue;
      budget?.spend(KEY_COST_ROWS);
      if (budget?.isSpent && this.mayReveal(name)) {
        return { ...this.page, next, last: delimiter === "" ? name : `${name}\0`, isShort: true };
      }
    }
    return { ...this.page, next };
  }

  /** Adds the entries of a key to the page, and returns where to continue. */
  private *add(name: string): Generator<void, string | null> {
    const { prefix = "", delimiter = "", isHidden, budget } = this.options;
    const { page } = this;
    const at = delimiter === "" ? -1 : name.indexOf(delimiter, prefix.length);
    for (const entry of this.entriesOf(name, this.parse)) {
      if (entry === MAY_PAUSE) {
        budget?.spend(KEY_COST_ROWS);
        yield* this.pauseIfDue();
        continue;
      }
      if (isHidden?.(entry)) continue;
      if (this.isFull()) return name;
      if (at >= 0) {
        page.last = name.slice(0, at + delimiter.length);
        page.folders.push(page.last);
        return after(page.last);
      }
      page.last = name;
      page.files.push(entry);
    }
    return `${name}\0`;
  }

  private *pauseIfDue(): Generator<void> {
    if (!this.options.mustPause?.()) return;
    this.upcoming.clear();
    yield;
  }

  private isFull(): boolean {
    return this.page.files.length + this.page.folders.length === this.options.limit;
  }

  private readonly parse: Parse = (row) => {
    this.chars += row.details.length + ROW_CHARS;
    return decodeVersion(row, this.options.withParts ? row.details : withoutParts(row.details));
  };

  /** A short page tells the client its last key, so it must not end at one that `ListFilter` may hide. */
  private mayReveal(name: string): boolean {
    const row = latestRow(this.db, this.sources, { bucket: this.bucket, name });
    return row !== undefined && isBelow("", name) && !this.options.isHidden?.(this.parse(row));
  }

  private nextKey(from: string): string | null {
    let least: string | null = null;
    for (const source of this.sources) {
      let name = this.upcoming.get(source);
      if (name === undefined || (name !== null && compareKeys(name, from) < 0)) {
        name = this.nextKeyIn(source, from);
        this.upcoming.set(source, name);
      }
      if (name !== null && (least === null || compareKeys(name, least) < 0)) least = name;
    }
    return least;
  }

  /** To bound its work, it returns the key of a skippable row after SKIP_COUNT of them. */
  private nextKeyIn({ where, indexIn, skippable }: KeySource, from: string): string | null {
    const { db, bucket, end } = this;
    const sql = `SELECT name, ${skippable?.sql ?? "FALSE"} FROM versions INDEXED BY ${indexIn(db)}
      WHERE ${where} AND bucket = :bucket AND name >= :from AND name < :end ORDER BY name`;
    const values = { ...skippable?.values, bucket, from, end };
    let count = 0;
    for (const [name, isSkippable] of db.iterateColumns<[name: string, isSkippable: number | null]>(sql, values)) {
      if (!isSkippable || ++count === SKIP_COUNT) return name;
      this.options.budget?.spend(1);
    }
    return null;
  }
}
