import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { CurrentObject, VersionIdentity } from "../../api/schemas/import.ts";

export interface Difference extends Pick<CurrentObject, "name" | "sizeBytes" | "modifiedMs"> {
  readonly isInCask: boolean;
}

type SourceEntry = Omit<VersionIdentity, "versionId">;

/** A source may list a key twice. Equal entries count once. Of two others, one differs until `settle` drops it. */
const SCHEMA = `
  PRAGMA journal_mode = OFF;
  PRAGMA cache_size = -16000;
  CREATE TABLE source (name TEXT, sizeBytes INTEGER, etag TEXT, modifiedMs INTEGER, PRIMARY KEY (name, sizeBytes, etag)) WITHOUT ROWID;
  CREATE TABLE cask (name TEXT PRIMARY KEY, sizeBytes INTEGER, etag TEXT, modifiedMs INTEGER, isPublic INTEGER, folder TEXT) WITHOUT ROWID;
  BEGIN;`;

/**
 * Servers make up the ETags of folders. For a file that was written past a gateway, the date stands in for the ETag.
 */
const HAS_SAME_CONTENT = `cask.sizeBytes = source.sizeBytes AND (source.sizeBytes = 0 OR cask.etag = source.etag
  OR (source.etag = '' AND cask.modifiedMs = source.modifiedMs))`;

/**
 * The current objects of a bucket on both sides. Servers sort keys differently, so the listings can't be merged as they
 * arrive. SQLite moves what exceeds its cache into a temporary file without a name.
 */
export class ListingPair {
  private readonly db = new DatabaseSync("");
  private readonly insertOfSource: StatementSync;
  private readonly insertOfCask: StatementSync;

  constructor() {
    this.db.exec(SCHEMA);
    this.insertOfSource = this.db.prepare("INSERT OR REPLACE INTO source VALUES (?, ?, ?, ?)");
    this.insertOfCask = this.db.prepare("INSERT OR REPLACE INTO cask VALUES (?, ?, ?, ?, ?, ?)");
  }

  addOfSource({ name, sizeBytes, etag, modifiedMs }: SourceEntry): void {
    this.insertOfSource.run(name, sizeBytes, etag, modifiedMs);
  }

  addOfCask({ name, sizeBytes, etag, modifiedMs, isPublic }: CurrentObject): void {
    const folder = name.slice(0, name.lastIndexOf("/") + 1);
    this.insertOfCask.run(name, sizeBytes, etag, modifiedMs, Number(isPublic), folder);
  }

  /** The keys of cask's objects that the source has listed several times, with different content. */
  ambiguousInSource(): string[] {
    const statement = this.db.prepare(`SELECT name FROM source JOIN cask USING (name)
      GROUP BY name HAVING count(*) > 1`);
    return statement.all().map(({ name }) => String(name));
  }

  /** Replaces the source's entries for a key with the object that it serves. */
  settle(served: SourceEntry): void {
    this.db.prepare("DELETE FROM source WHERE name = ?").run(served.name);
    this.addOfSource(served);
  }

  /** The objects of the source that cask lacks, or has with other content. */
  *unmatchedInSource(): Generator<Difference> {
    const statement = this.db.prepare(`SELECT name, source.sizeBytes, source.modifiedMs, cask.etag
      FROM source LEFT JOIN cask USING (name) WHERE cask.etag IS NULL OR NOT (${HAS_SAME_CONTENT}) GROUP BY name`);
    for (const { name, sizeBytes, modifiedMs, etag } of statement.iterate())
      yield {
        name: String(name),
        sizeBytes: Number(sizeBytes),
        modifiedMs: Number(modifiedMs),
        isInCask: etag !== null,
      };
  }

  *onlyInCask(): Generator<string> {
    const statement = this.db.prepare("SELECT name FROM cask WHERE name NOT IN (SELECT name FROM source)");
    for (const { name } of statement.iterate()) yield String(name);
  }

  /**
   * Of the objects that both sides have, returns one public and one private from each folder, the highest folders
   * first, with their ETags in the source. The marker of a folder is left out, because servers that store it as a
   * directory have their own rules for it.
   */
  sample(maxCount: number): Pick<CurrentObject, "name" | "etag" | "isPublic">[] {
    const statement =
      this.db.prepare(`SELECT min(name) AS name, source.etag, isPublic FROM cask JOIN source USING (name)
      WHERE name != folder GROUP BY folder, isPublic
      ORDER BY length(folder) - length(replace(folder, '/', '')), folder LIMIT ?`);
    return statement
      .all(maxCount)
      .map(({ name, etag, isPublic }) => ({ name: String(name), etag: String(etag), isPublic: isPublic === 1 }));
  }

  close(): void {
    this.db.close();
  }
}
