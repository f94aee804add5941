import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { StoredVersion, VersionIdentity } from "../../api/schemas/import.ts";
import { contentOf } from "./plan.ts";

export type VersionName = Pick<VersionIdentity, "name" | "versionId">;

const SCHEMA = `
  PRAGMA journal_mode = OFF;
  PRAGMA cache_size = -16000;
  CREATE TABLE listed (name TEXT, versionId TEXT, content TEXT, isExpected INTEGER, PRIMARY KEY (name, versionId)) WITHOUT ROWID;
  CREATE TABLE stored (name TEXT, versionId TEXT, content TEXT, id TEXT, UNIQUE (name, versionId));
  CREATE TABLE incomplete (name TEXT PRIMARY KEY) WITHOUT ROWID;
  CREATE TABLE unserved (name TEXT PRIMARY KEY) WITHOUT ROWID;
  BEGIN;`;

const FROM_SURPLUS = "FROM stored LEFT JOIN listed USING (name, versionId) WHERE isExpected IS NULL";

/** Compares the listings of one bucket. SQLite moves what exceeds its cache into a temporary file without a name. */
export class Inventory {
  private readonly db = new DatabaseSync("");
  private readonly insertListed: StatementSync;
  private readonly insertStored: StatementSync;
  private readonly selectUnserved: StatementSync;

  constructor() {
    this.db.exec(SCHEMA);
    this.insertListed = this.db.prepare("INSERT OR REPLACE INTO listed VALUES (?, ?, ?, ?)");
    this.insertStored = this.db.prepare("INSERT OR REPLACE INTO stored VALUES (?, ?, ?, ?)");
    this.selectUnserved = this.db.prepare("SELECT 1 FROM unserved WHERE name = ?");
  }

  /** `isExpected`: false if the version was left out. */
  addListed(version: VersionIdentity, isExpected: boolean): void {
    this.insertListed.run(version.name, version.versionId, contentOf(version), Number(isExpected));
  }

  /** Add the versions of an object with the latest first. */
  addStored(version: StoredVersion): void {
    this.insertStored.run(version.name, version.versionId, contentOf(version), version.id);
  }

  /** Notes an object that lacks a version, a change or a deletion of the source. */
  addIncomplete(name: string): void {
    this.db.prepare("INSERT OR IGNORE INTO incomplete VALUES (?)").run(name);
  }

  isIncomplete(name: string): boolean {
    return this.db.prepare("SELECT 1 FROM incomplete WHERE name = ?").get(name) !== undefined;
  }

  isComplete(): boolean {
    return this.db.prepare("SELECT 1 FROM incomplete LIMIT 1").get() === undefined;
  }

  /** Notes an object that the source has listed, but then not found under that key. */
  addUnserved(name: string): void {
    this.db.prepare("INSERT OR IGNORE INTO unserved VALUES (?)").run(name);
  }

  hasUnserved(): boolean {
    return this.db.prepare("SELECT 1 FROM unserved LIMIT 1").get() !== undefined;
  }

  isUnserved(name: string): boolean {
    return this.selectUnserved.get(name) !== undefined;
  }

  storedCount(): number {
    return Number(this.db.prepare("SELECT count(*) AS count FROM stored").get()?.["count"]);
  }

  surplusCount(): number {
    return Number(this.db.prepare(`SELECT count(*) AS count ${FROM_SURPLUS}`).get()?.["count"]);
  }

  matchingCount(): number {
    const sql = "SELECT count(*) AS count FROM listed JOIN stored USING (name, versionId, content)";
    return Number(this.db.prepare(sql).get()?.["count"]);
  }

  /** The versions that cask should have, but does not list. */
  missing(): Iterable<VersionName & { readonly content: string }> {
    return this.rows(`SELECT name, versionId, content FROM listed LEFT JOIN stored USING (name, versionId, content)
      WHERE isExpected AND id IS NULL`);
  }

  /** The versions that only cask lists. Those of an object come with the oldest first. */
  surplus(): Iterable<VersionName & { readonly id: string }> {
    return this.rows(`SELECT name, versionId, id ${FROM_SURPLUS} ORDER BY stored.rowid DESC`);
  }

  close(): void {
    this.db.close();
  }

  private *rows<Row>(sql: string): Generator<Row> {
    const statement = this.db.prepare(sql);
    yield* statement.iterate() as Iterable<Row>;
  }
}
