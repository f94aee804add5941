import {
  CHANGES_PART_CHARS,
  CHANGES_PART_COUNT,
  type ChangesEnd,
  type ChangesPart,
  covers,
  type Vector,
  type VersionRecord,
} from "../../peer/directory-protocol.ts";
import type { Place } from "../../peer/names-protocol.ts";
import { RemovalTable } from "./removal-table.ts";
import { GONE, LIVE, MERGE, NAMED, NEVER_SHOWN, OPEN, recordOf, STATES } from "./schema.ts";
import { columnsOf, hasSum, isIntact, isIntactRecord, isPlausible, joined, shownMsOf } from "./stamp.ts";

const VECTORS = {
  seen: "SELECT json_group_object(name, seen) FROM series WHERE seen > 0",
  purged: "SELECT json_group_object(name, purged) FROM series WHERE purged > 0",
};

/**
 * The directory of one node in SQLite: all versions of all files. Its methods are synchronous.
 * Those that write must be called within `transaction`.
 */
export class DirectoryTable extends RemovalTable {
  /** The newest change of each series that this node has. */
  seen(): Vector {
    return this.vector("seen");
  }

  purged(): Vector {
    return this.vector("purged");
  }

  private vector(column: "seen" | "purged"): Vector {
    return JSON.parse(this.getColumns(VECTORS[column])?.[0] as string);
  }

  /**
   * Returns what a node that has seen these changes lacks, as it is at the first call of `next`.
   * The table must not be used for anything else meanwhile. A damaged list has no part with `end`.
   */
  *answer(seen: Vector, wallMs: number): Generator<ChangesPart> {
    this.db.exec("BEGIN");
    try {
      const own = { seen: this.seen(), purged: this.purged() };
      const isComplete = !covers(seen, own.purged);
      let versions: VersionRecord[] = [];
      let chars = 0;
      let files = 0;
      for (const version of this.changes(isComplete ? {} : seen, own.seen)) {
        if (version.state === "live" && version.sizeBytes >= 0) files++;
        if (versions.length === CHANGES_PART_COUNT || chars > CHANGES_PART_CHARS) {
          yield { versions };
          versions = [];
          chars = 0;
        }
        versions.push(version);
        chars += version.details.length;
      }
      // The other node deletes what is missing here, so nothing may be missing by damage.
      if (isComplete && files !== this.countFiles()) return;
      const lacksNames = !this.isComplete();
      yield { versions, end: { ...own, isComplete, wallMs, lacksNames } };
    } catch (error) {
      throw this.problem(error);
    } finally {
      if (this.db.isTransaction) this.db.exec("ROLLBACK"); // it has only read
    }
  }

  /** Returns the versions that changed after `seen`. */
  *changes(seen: Vector, own = this.seen()): Generator<VersionRecord> {
    const select = `SELECT *, ? AS series_name FROM versions
      WHERE series = (SELECT id FROM series WHERE name = ?) AND number > ? ORDER BY number`;
    for (const [name, newest] of Object.entries(own)) {
      const known = seen[name] ?? 0;
      if (known >= newest) continue;
      // Other nodes would refuse the whole answer for one damaged state.
      for (const row of this.iterate(select, name, name, known)) {
        if (STATES[row["state"] as number]) yield recordOf(row);
      }
    }
  }

  /** Returns how many files of a bucket changed after `seen`. */
  countChanges(bucket: string, seen: Vector): number {
    const count = `SELECT count(*) AS count FROM versions WHERE series = ? AND number > ? AND bucket = ? AND state > ${OPEN} AND size >= 0`;
    return this.all("SELECT id, name FROM series").reduce((sum, { id, name }) => {
      const row = this.get(count, id as number, seen[name as string] ?? 0, bucket);
      return sum + Number(row?.["count"]);
    }, 0);
  }

  /** Returns live versions in the order of their names, through the index of lookups. */
  page(after: Place, limit: number, until: Place | null = null): VersionRecord[] {
    const select = `SELECT *, (SELECT name FROM series WHERE id = series) AS series_name FROM versions INDEXED BY live
      WHERE state = ${LIVE} AND (bucket, name) > (?, ?)`;
    const order = "ORDER BY bucket, name LIMIT ?";
    if (!until) return this.all(`${select} ${order}`, after.bucket, after.name, limit).map(recordOf);
    const places = [after.bucket, after.name, until.bucket, until.name];
    return this.all(`${select} AND (bucket, name) <= (?, ?) ${order}`, ...places, limit).map(recordOf);
  }

  matchesChecksum(id: string): boolean {
    return this.all("SELECT * FROM versions WHERE id = ?", id).every(isIntact);
  }

  /** Whether a live version of another node is missing or damaged here, or not found by its name. */
  isDamaged(theirs: VersionRecord): boolean {
    const { id, bucket, name, details } = theirs;
    const other = columnsOf(theirs);
    const row = this.get("SELECT * FROM versions WHERE id = ?", id);
    if (row?.["state"] === GONE && row["size"] !== NEVER_SHOWN) return false;
    // Only a version that was published has a checksum.
    if (row && row["state"] !== LIVE) return hasSum(details) && isIntact(other);
    const isSame = Object.entries(other).every(([column, value]) => row?.[column] === value);
    if (isSame) return this.get(`SELECT 1 FROM versions INDEXED BY live WHERE ${NAMED}`, bucket, name) === undefined;
    return (!row || !isIntact(row)) && isIntact(other);
  }

  /** Replaces damaged versions by those of another node. */
  restoreDamaged(versions: readonly VersionRecord[]): void {
    this.db.exec("REINDEX versions"); // a row can't be deleted while an index lacks it
    for (const version of versions) {
      this.run("DELETE FROM versions WHERE id = ?", version.id);
      // The same row under a damaged id. If it ended, the bytes of the file would be removed.
      const { bucket, name, details } = version;
      if (hasSum(details)) this.run(`DELETE FROM versions WHERE ${NAMED} AND details = ?`, bucket, name, details);
      this.merge(version);
      this.settle(bucket, name);
    }
    this.recount(); // the triggers did not see what the disk changed
  }

  /** False until this table was compared with all members: it may lack what was on a lost disk. */
  isComplete(): boolean {
    return this.get("SELECT 1 FROM state") !== undefined;
  }

  markComplete(): void {
    if (!this.isComplete()) this.run("INSERT INTO state VALUES (1)");
  }

  /** The file was put back from a backup. */
  markIncomplete(): void {
    this.run("DELETE FROM state");
  }

  /** Random texts. The node keeps one of them elsewhere, so it recognises an older file. */
  tokens(): string[] {
    return this.all("SELECT value FROM tokens").map(({ value }) => value as string);
  }

  /** `former` stays until `token` is saved elsewhere. */
  renewToken(token: string, former: string | null): void {
    this.run("DELETE FROM tokens WHERE value IS NOT ?", former);
    this.run("INSERT INTO tokens VALUES (?)", token);
  }

  /** Keeps a part of an answer until `apply`. */
  stage(answer: number, versions: readonly VersionRecord[]): void {
    for (const version of versions) {
      this.run("INSERT OR REPLACE INTO incoming VALUES (?, ?, ?)", answer, version.id, JSON.stringify(version));
    }
  }

  discard(answer: number): void {
    this.run("DELETE FROM incoming WHERE answer = ?", answer);
  }

  /** Applies an answer: the staged parts and the last one. Returns how many versions changed. */
  apply(answer: number, versions: readonly VersionRecord[], end: ChangesEnd): number {
    const seen = this.seen();
    let changed = 0;
    const shown = new Map<string, Pick<VersionRecord, "bucket" | "name">>();
    const merge = (version: VersionRecord) => {
      // A late answer must not bring back what was purged. But a new node may have bytes of deleted
      // files, and needs their rows to remove these.
      const isLate = version.number <= (seen[version.series] ?? 0) && version.state !== "gone";
      if (isLate || this.merge(version) === 0) return;
      changed++;
      const { bucket, name, state } = version;
      if (state === "live") shown.set(`${bucket}/${name}`, { bucket, name });
    };
    if (end.isComplete) {
      this.stage(answer, versions);
      changed += this.dropPurged(answer, end.seen);
    } else versions.forEach(merge);
    const staged = this.iterate("SELECT version FROM incoming WHERE answer = ?", answer);
    for (const { version } of staged) merge(JSON.parse(version as string));
    this.discard(answer);
    this.join("seen", end.seen);
    this.join("purged", end.purged);
    // Only now, because an earlier version may have been ended by the same answer.
    for (const { bucket, name } of shown.values()) this.settle(bucket, name);
    return changed;
  }

  /**
   * This node has an older disk than others, or was away while they purged versions. Removes what
   * the other node has seen and no longer holds, except what says that bytes must be removed here.
   */
  private dropPurged(answer: number, seen: Vector): number {
    const isPurged = `series = (SELECT id FROM series WHERE name = ?) AND number <= ?
      AND id NOT IN (SELECT id FROM incoming WHERE answer = ?) AND NOT (state = ${GONE} AND removed = 0)`;
    let dropped = 0;
    for (const [name, number] of Object.entries(seen)) {
      this.run(`UPDATE versions SET state = ${GONE}, removed = 1 WHERE ${isPurged}`, name, number, answer); // for the totals
      dropped += Number(this.run(`DELETE FROM versions WHERE ${isPurged}`, name, number, answer).changes);
    }
    return dropped;
  }

  private merge(version: VersionRecord): number {
    return isIntactRecord(version) ? this.store(version) : this.mergeDamaged(version);
  }

  /**
   * A damaged record never replaces a published row, but a deletion still counts. Without such a row, it
   * is better than "absent" until the comparison restores it.
   */
  private mergeDamaged(version: VersionRecord): number {
    const { id, state, sizeBytes, series, number } = version;
    const isKnown = this.get(`SELECT 1 FROM versions WHERE id = ? AND state <> ${OPEN}`, id) !== undefined;
    if (!isKnown) return isPlausible(version) ? this.store(version) : 0;
    if (state !== "gone" || sizeBytes === NEVER_SHOWN) return 0;
    const end = `UPDATE versions SET state = ${GONE}, changed_ms = ?, series = ?, number = ? WHERE id = ? AND state = ${LIVE}`;
    return Number(this.run(end, this.changedMs, this.seriesId(series), number, id).changes);
  }

  private store(version: VersionRecord): number {
    const { id, bucket, name, state, expiresMs, sizeBytes, details, series, number } = version;
    if (state === "live" && details.includes('"setMs":') && this.joinFacts(version)) return 1;
    const values = [id, bucket, name, STATES.indexOf(state), this.changedMs, expiresMs, sizeBytes, details];
    return Number(this.run(MERGE, ...values, this.seriesId(series), number).changes);
  }

  /** Of each fact about a file, the later change counts. Returns whether that changes the row. */
  private joinFacts({ id, details: theirs, series, number }: VersionRecord): boolean {
    const row = this.get("SELECT * FROM versions WHERE id = ?", id);
    if (row?.["state"] !== LIVE || !isIntact(row)) return false; // a new checksum would hide the damage
    if (shownMsOf(row) !== shownMsOf({ ...row, details: theirs })) return false;
    const details = joined(row, theirs);
    if (details === row["details"]) return false;
    // If both nodes have changed facts, the result is a change of its own.
    const change = details === theirs ? [this.seriesId(series), number] : this.nextChange();
    this.run("UPDATE versions SET details = ?, series = ?, number = ? WHERE id = ?", details, ...change, id);
    return true;
  }

  private seriesId(name: string): number {
    const known = this.get("SELECT id FROM series WHERE name = ?", name);
    return (known ?? this.get("INSERT INTO series (name) VALUES (?) RETURNING id", name))?.["id"] as number;
  }

  private join(column: "seen" | "purged", vector: Vector): void {
    const sql = `INSERT INTO series (name, ${column}) VALUES (?, ?) ON CONFLICT DO UPDATE SET ${column} = excluded.${column}`;
    const own = this.vector(column);
    for (const [name, number] of Object.entries(vector)) if (number > (own[name] ?? 0)) this.run(sql, name, number);
  }

  /**
   * Deletes versions that were gone by `untilMs`, whose bytes this node has removed, and which
   * every member has seen. `seenByAll`: the changes that all members have. Returns their number.
   */
  purge(untilMs: number, seenByAll: Vector, limit: number): number {
    this.correctTotals(); // for quotas: each node purges regularly, but only one shrinks buckets
    const rows = this.all(
      `SELECT versions.id, series.name, number FROM versions JOIN series ON series.id = series
       WHERE state = ${GONE} AND removed = 1 AND changed_ms <= ? LIMIT ?`,
      untilMs,
      limit,
    );
    const known = rows.filter(({ id, name, number }) => {
      const isSeen = (seenByAll[name as string] ?? 0) >= (number as number);
      return isSeen && this.partsOf(id as string, GONE).length === 0; // they need it to know what to remove
    });
    const purged: Record<string, number> = {};
    for (const { id, name, number } of known as { id: string; name: string; number: number }[]) {
      this.run("DELETE FROM versions WHERE id = ?", id);
      purged[name] = Math.max(number, purged[name] ?? 0);
    }
    this.join("purged", purged);
    return known.length;
  }
}
