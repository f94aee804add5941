import { hash } from "node:crypto";
import { DatabaseSync } from "node:sqlite";
import { asCaskError } from "../../../core/errors.ts";
import type { Saved } from "../lines.ts";
import type { ClaimPath } from "./paths.ts";

/** What an export remembers of each object. SQLite moves it to a nameless temporary file when it outgrows the cache. */
export class ExportDatabase {
  private readonly database = new DatabaseSync("");
  readonly claim: ClaimPath;

  constructor() {
    this.database.exec(`PRAGMA journal_mode = OFF; PRAGMA cache_size = -16384; BEGIN;
      CREATE TABLE lines (json TEXT);
      CREATE TABLE claims (place BLOB PRIMARY KEY, owner TEXT) WITHOUT ROWID`);
    const find = this.database.prepare("SELECT owner FROM claims WHERE place = ?");
    const add = this.database.prepare("INSERT INTO claims VALUES (?, ?)");
    this.claim = (path, owner) => {
      const pathHash = hash("sha256", path, "buffer");
      const first = find.get(pathHash);
      if (!first) add.run(pathHash, owner);
      return !first || first["owner"] === owner;
    };
  }

  /** Loads a snapshot, without its noncurrent versions and bans, in place of any that was loaded before. */
  async load(lines: AsyncIterable<Saved>): Promise<void> {
    this.database.exec("DELETE FROM lines");
    const add = this.database.prepare("INSERT INTO lines VALUES (?)");
    try {
      for await (const line of lines) {
        if (line.kind !== "noncurrent" && line.kind !== "deleteMarker" && line.kind !== "ban")
          add.run(JSON.stringify(line));
      }
    } catch (error) {
      throw asCaskError(error, "STORAGE_FAILED", "cannot copy the snapshot to the temporary folder (TMPDIR)");
    }
  }

  *lines(): Generator<Saved> {
    const find = this.database.prepare("SELECT json FROM lines WHERE rowid = ?");
    for (let number = 1; ; number++) {
      const row = find.get(number);
      if (!row) break;
      yield JSON.parse(row["json"] as string);
    }
  }

  close(): void {
    this.database.close();
  }
}
