import type { Vector } from "../../peer/directory-protocol.ts";
import { type FileDetails, type FileFacts, SYSTEM_BUCKET } from "../file-version.ts";
import {
  COUNTED,
  FORMAT,
  GONE,
  HIDDEN,
  LAST_USE,
  LIVE,
  MERGE,
  NAMED,
  NEVER_SHOWN,
  type NewVersion,
  OPEN,
  partPrefix,
  SCHEMA,
  UNCERTAIN_MS,
  UNFINISHED,
} from "./schema.ts";
import { after, ShownNames } from "./shown-names.ts";
import type { Row } from "./sqlite-file.ts";
import { isIntact, restamped, shownMsOf, stamped } from "./stamp.ts";

/** Changes that share one transaction. */
const BATCH_COUNT = 1_000;

/** After a node has fetched all names, the log of SQLite would stay as large as the list. */
const LOG_KEPT_BYTES = 128 * 2 ** 20;

/** The part of `DirectoryTable` for changes that begin on this node. */
export class NamesTable extends ShownNames {
  /** The time of the running change. */
  nowMs = 0;
  /** False if it may be wrong. */
  isCertain = true;
  /** The series of this process. */
  private readonly series: string;

  /**
   * `series`: a name that no process used before. Without it, the table is read only. `image`: the
   * content of a table in memory.
   */
  constructor(path: string, series?: string, image?: Uint8Array) {
    super(path, { readOnly: series === undefined, image });
    this.series = series ?? "";
    if (series === undefined) return;
    const format = this.get("PRAGMA user_version")?.["user_version"] as number;
    if (format > FORMAT)
      throw new Error(`a later version of cask wrote it (format ${format}): upgrade this node again`);
    // Without fullfsync, macOS leaves changes in the memory of the disk.
    this.db.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA fullfsync = ON;");
    this.db.exec(`PRAGMA journal_size_limit = ${LOG_KEPT_BYTES}`);
    this.db.exec(SCHEMA);
    this.db.exec("DELETE FROM incoming; DELETE FROM series WHERE seen = 0;");
  }

  /** Like `begin`, but a power cut may undo it. `publish` makes it durable. */
  note(version: NewVersion): void {
    this.begin(version);
  }

  /** Notes an upload, so that its bytes are removed if it does not complete. */
  begin({ id, bucket, name, expiresMs, sizeBytes, details }: NewVersion): void {
    this.run(MERGE, id, bucket, name, OPEN, this.changedMs, expiresMs, sizeBytes, details, ...this.nextChange());
  }

  /**
   * Makes an upload what its name shows. All other versions that this node knows are gone. Returns
   * false if the upload is unknown or has ended.
   */
  publish(id: string): boolean {
    const row = this.get("SELECT * FROM versions WHERE id = ?", id);
    if (row?.["state"] !== OPEN || row["size"] === UNFINISHED) return false;
    const { bucket, name, size } = row as { bucket: string; name: string; size: number };
    if (size !== HIDDEN && !this.mayShow(bucket, name, row)) return false;
    const shownMs = Math.max(this.nowMs, this.lastShownMs(bucket, name) + 1); // clocks may be wrong
    this.remove(bucket, name);
    const set = "state = ?, changed_ms = ?, details = ?, series = ?, number = ?";
    const values = [LIVE, this.changedMs, stamped(row, shownMs), ...this.nextChange()];
    this.run(`UPDATE versions SET ${set} WHERE id = ?`, ...values, id);
    return true;
  }

  /** Where names are used once, an upload that did not know of a deletion is never shown. */
  private mayShow(bucket: string, name: string, row: Row): boolean {
    const known = this.knownDeletion(bucket, name);
    return known === undefined || known === (JSON.parse(row["details"] as string) as Partial<FileDetails>).deletion;
  }

  /** Returns when the name began to show its latest version, which may have ended. */
  private lastShownMs(bucket: string, name: string): number {
    const ended = `state = ${GONE} AND removed = 0 AND size >= ${HIDDEN} AND bucket = ? AND name = ? ORDER BY id DESC LIMIT 1`;
    const rows = [NAMED, ended].flatMap((which) =>
      this.all(`SELECT id, details FROM versions WHERE ${which}`, bucket, name),
    );
    return Math.max(0, ...rows.map((row) => shownMsOf(row)));
  }

  /**
   * Adds a version that was found without its row. Its name shows it, unless a later version exists
   * or was deleted. Returns whether it does.
   */
  restore(version: NewVersion): boolean {
    const { id, bucket, name } = version;
    if (this.version(id)) return false;
    this.begin(version);
    if ((this.latestId(bucket, name) ?? "") > id) return !this.advance(id, { from: OPEN, to: GONE });
    this.remove(bucket, name);
    return this.advance(id, { from: OPEN, to: LIVE }); // without a stamp, it stays older than unknown versions
  }

  /** Returns the greatest id that the name has shown, as far as the bytes are still kept. */
  private latestId(bucket: string, name: string): string | null {
    const states = [`state = ${LIVE}`, `state = ${GONE} AND removed = 0 AND size >= ${HIDDEN}`];
    const select = states.map((state) => `SELECT id FROM versions WHERE ${state} AND bucket = ? AND name = ?`);
    const row = this.get(`SELECT max(id) AS id FROM (${select.join(" UNION ALL ")})`, bucket, name, bucket, name);
    return (row?.["id"] ?? null) as string | null;
  }

  /** Returns how many versions of the name were live. */
  remove(bucket: string, name: string): number {
    const ids = this.all(`SELECT id FROM versions WHERE ${NAMED}`, bucket, name);
    for (const { id } of ids) this.end(id as string);
    return ids.length;
  }

  /**
   * Like `remove`, if other nodes may have versions that this one does not know: hides them until
   * all members have seen this.
   */
  hide(bucket: string, name: string, id: string): number {
    const count = this.remove(bucket, name);
    this.begin({ id, bucket, name, expiresMs: null, sizeBytes: HIDDEN, details: '{"parts":[]}' });
    this.publish(id);
    return count;
  }

  /** Ends what `hide` made and all members have seen. Returns how many. */
  endHidden(seenByAll: Vector): number {
    const hidden = this.all(
      `SELECT versions.id, bucket, versions.name, number, series.name AS series_name
       FROM versions JOIN series ON series.id = series WHERE state = ${LIVE} AND size < 0 LIMIT ${BATCH_COUNT}`,
    ) as { id: string; bucket: string; name: string; number: number; series_name: string }[];
    const seen = hidden.filter(({ series_name, number }) => (seenByAll[series_name] ?? 0) >= number);
    for (const { id, bucket, name } of seen) {
      this.settle(bucket, name);
      this.end(id);
    }
    return seen.length;
  }

  /**
   * Leaves one live version of a name. Changes that did not know of each other make several. A damaged
   * row neither wins nor ends, because it may belong to another name.
   */
  protected settle(bucket: string, name: string): void {
    const live = this.all(`SELECT id, expires_ms, size, details FROM versions WHERE ${NAMED}`, bucket, name);
    const rows = live.length > 1 ? live.filter((row) => isIntact({ ...row, bucket, name })) : live;
    const latest = rows
      .filter((row) => row["size"] === HIDDEN || this.mayShow(bucket, name, row))
      .toSorted((a, b) => shownMsOf(a) - shownMsOf(b) || (String(a["id"]) < String(b["id"]) ? -1 : 1))
      .at(-1);
    for (const row of rows) if (row !== latest) this.end(row["id"] as string);
  }

  /** Notes when files were used, by their ids. */
  use(uses: ReadonlyMap<string, number>): void {
    for (const [id, usedMs] of uses) this.describe(id, () => ({ usedMs }));
  }

  /** Changes facts about a file. Returns false if its name does not show it any more, or its row is damaged. */
  setFacts(id: string, facts: FileFacts): boolean {
    return this.describe(id, ({ setMs }) => {
      const names = Object.keys(facts) as (keyof FileFacts)[];
      const times = names.map((name) => [name, Math.max(this.nowMs, (setMs?.[name] ?? 0) + 1)]);
      return { ...facts, setMs: { ...setMs, ...Object.fromEntries(times) } };
    });
  }

  private describe(id: string, factsOf: (details: FileDetails) => Partial<FileDetails>): boolean {
    const row = this.get("SELECT * FROM versions WHERE id = ?", id);
    if (row?.["state"] !== LIVE || !isIntact(row)) return false; // a new checksum would hide the damage
    const details = restamped(row, factsOf(JSON.parse(row["details"] as string)));
    const set = "details = ?, series = ?, number = ?";
    this.run(`UPDATE versions SET ${set} WHERE id = ?`, details, ...this.nextChange(), id);
    return true;
  }

  /**
   * Ends the files of a bucket that were not used for longest until the others fit. Of files that
   * were used together, the blobs of Bazel's cache stay longest. Returns how many ended.
   */
  shrink(bucket: string, maxBytes: number): number {
    this.correctTotals();
    let excess = ((this.get("SELECT bytes FROM totals WHERE bucket = ?", bucket)?.["bytes"] ?? 0) as number) - maxBytes;
    const oldest = `SELECT id, size FROM versions INDEXED BY least_used
      WHERE ${COUNTED} AND bucket = ? ORDER BY ${LAST_USE}, name GLOB 'cas/*', id LIMIT ${BATCH_COUNT}`;
    const ended: string[] = [];
    for (const { id, size } of excess > 0 ? this.all(oldest, bucket) : []) {
      if (excess <= 0) break;
      excess -= size as number;
      ended.push(id as string);
    }
    for (const id of ended) this.end(id);
    return ended.length;
  }

  /** Reads all names only if the totals differ from their copy. */
  protected correctTotals(): void {
    const onlyIn = (a: string, b: string) => `EXISTS (SELECT * FROM ${a} EXCEPT SELECT * FROM ${b})`;
    if (this.get(`SELECT 1 WHERE ${onlyIn("totals", "totals_copy")} OR ${onlyIn("totals_copy", "totals")}`))
      this.recount();
  }

  protected recount(): void {
    this.db.exec(`DELETE FROM totals; DELETE FROM totals_copy;
      INSERT INTO totals SELECT bucket, count(*), sum(size) FROM versions WHERE ${COUNTED} GROUP BY bucket;
      INSERT INTO totals_copy SELECT * FROM totals`);
  }

  /** Notes the content of an upload in parts. It can then be published, or get another content. */
  finish(
    id: string,
    { sizeBytes, expiresMs, details }: Pick<NewVersion, "sizeBytes" | "expiresMs" | "details">,
  ): boolean {
    const set = "size = ?, expires_ms = ?, details = ?, changed_ms = ?, series = ?, number = ?";
    const sql = `UPDATE versions SET ${set} WHERE id = ? AND state = ${OPEN}`;
    return this.run(sql, sizeBytes, expiresMs, details, this.changedMs, ...this.nextChange(), id).changes === 1;
  }

  /**
   * Ends the first parts of an upload. Returns false if there are more. `beginRemoval` keeps the bytes
   * that the upload uses.
   */
  endParts(uploadId: string): boolean {
    const prefix = partPrefix(uploadId);
    const select = `SELECT id FROM versions WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ?
      LIMIT ${BATCH_COUNT}`;
    const parts = this.all(select, SYSTEM_BUCKET, prefix, after(prefix));
    for (const { id } of parts) this.end(id as string);
    return parts.length < BATCH_COUNT;
  }

  /** Returns false if the version does not exist or is gone already. */
  end(id: string): boolean {
    return this.advance(id, { from: LIVE, to: GONE }) || this.abandon(id);
  }

  /** Marks an upload as gone that was not published. */
  abandon(id: string): boolean {
    if (!this.advance(id, { from: OPEN, to: GONE })) return false;
    this.run(`UPDATE versions SET size = ${NEVER_SHOWN} WHERE id = ?`, id);
    return true;
  }

  protected advance(id: string, { from, to }: { from: number; to: number }): boolean {
    const sql = "UPDATE versions SET state = ?, changed_ms = ?, series = ?, number = ? WHERE id = ? AND state = ?";
    return this.run(sql, to, this.changedMs, ...this.nextChange(), id, from).changes === 1;
  }

  /** For `changed_ms`. `beginRemoval` replaces a time that was uncertain before it counts. */
  protected get changedMs(): number {
    return this.isCertain ? this.nowMs : UNCERTAIN_MS;
  }

  protected nextChange(): [series: number, number: number] {
    // Faster than one statement with RETURNING, which needs a temporary table.
    this.run("INSERT INTO series (name, seen) VALUES (?, 1) ON CONFLICT DO UPDATE SET seen = seen + 1", this.series);
    return this.getColumns("SELECT id, seen FROM series WHERE name = ?", this.series) as [number, number];
  }
}
