import { hash } from "node:crypto";
import { join } from "node:path";
import { encodeFooter } from "../../../src/dht/replica/footer.ts";
import { SYSTEM_BUCKET } from "../../../src/model/metadata/object-version.ts";
import { recount } from "../../../src/model/metadata/store/changes.ts";
import { stampAt } from "../../../src/model/metadata/store/events/stamps.ts";
import { withChecksum } from "../../../src/model/metadata/store/format/checksum.ts";
import { GONE, LIVE, MARKER_SIZE } from "../../../src/model/metadata/store/format/stored-row.ts";
import { idAt } from "../../../src/model/metadata/store/order.ts";
import { SqliteFile } from "../../../src/model/metadata/store/sqlite-file.ts";
import { IDLE } from "../fakes/unwired.ts";
import { SegmentAppender } from "./segment-appender.ts";

const SERIES = "a9eda9eda9ed";

/** OR FAIL saves SQLite the journal with which it could undo the statement. */
const INSERT = `INSERT OR FAIL INTO versions (id, bucket, name, state, changed_ms, size, details, series, number)
  VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)`;

interface PastRow {
  readonly id: string;
  readonly bucket: string;
  readonly name: string;
  readonly state: number;
  readonly size: number;
}

/** Changes the metadata of a stopped node in one transaction, without a log. A crash ruins the database. */
export function inBulk(dataFolder: string, change: (db: SqliteFile) => void): void {
  const db = new SqliteFile(join(dataFolder, "files.sqlite"), { ...IDLE.sqliteFile, series: SERIES });
  db.exec("PRAGMA synchronous = OFF; PRAGMA cache_size = -64000; PRAGMA journal_mode = MEMORY");
  db.transaction(() => change(db));
  db.exec("PRAGMA journal_mode = WAL");
  db.close();
}

/** Drops a table's indexes or triggers, which would slow down inserts. Returns the SQL that creates them again. */
export function dropAll(db: SqliteFile, type: "index" | "trigger", table: string): string {
  const select = "SELECT name, sql FROM sqlite_schema WHERE tbl_name = ? AND type = ?";
  const dropped = db.all<{ name: string; sql: string }>(select, table, type);
  for (const { name } of dropped) db.exec(`DROP ${type} ${name}`);
  return dropped.map(({ sql }) => sql).join(";");
}

/**
 * Writes the rows and blobs that requests would have left. Both follow from the time alone, so the same calls give each
 * drive of a cluster the same content.
 */
export class PastWriter {
  private readonly db: SqliteFile;
  private readonly segments: SegmentAppender;
  private readonly seriesId: number | bigint;
  private readonly createTriggers: string;
  private changeCount = 0;
  private nowMs = 0;
  private intervalMs = 1;

  constructor(db: SqliteFile, dataFolder: string) {
    this.db = db;
    this.segments = new SegmentAppender(dataFolder);
    this.seriesId = db.run("INSERT INTO series (name) VALUES (?)", SERIES).lastInsertRowid;
    this.createTriggers = dropAll(db, "trigger", "versions");
  }

  /** Spreads the next `count` writes evenly over a period. */
  spread(count: number, fromMs: number, untilMs: number): void {
    this.nowMs = fromMs;
    this.intervalMs = Math.max(1, Math.floor((untilMs - fromMs) / count));
  }

  /** A version in the state GONE ends at the time of the next write. */
  put(bucket: string, name: string, state = LIVE, isVersioned?: true): void {
    const id = this.nextId();
    const body = Buffer.from(String(this.nowMs));
    const sizeBytes = body.length;
    const sha1 = hash("sha1", body);
    const common = { sha1, type: null, headers: {}, metadata: {}, modifiedMs: this.nowMs, isVersioned };
    const footer = encodeFooter({ id, part: 1, bucket, name, expiresMs: null, sizeBytes, ...common });
    const blob = Buffer.concat([body, footer]);
    const parts = [{ key: this.segments.add(blob, this.nowMs), sizeBytes, blobBytes: blob.length }];
    const details = { parts, etag: hash("md5", body), uploader: "admin", ...common };
    this.insert({ id, bucket, name, state, size: sizeBytes }, details);
  }

  /** An unversioned delete marker is GONE once all nodes have it. */
  deleteMarker(bucket: string, name: string, state = GONE): void {
    this.insert({ id: this.nextId(), bucket, name, state, size: MARKER_SIZE }, { parts: [], uploader: "admin" });
  }

  record(name: string, metadata: Readonly<Record<string, string>>): void {
    const details = { parts: [], sha1: "", type: null, headers: {}, metadata, modifiedMs: 0 };
    this.insert({ id: this.nextId(), bucket: SYSTEM_BUCKET, name, state: LIVE, size: 0 }, details);
  }

  finish(): void {
    this.segments.finishSegment();
    this.db.run("UPDATE series SET seen = ? WHERE id = ?", this.changeCount, this.seriesId);
    this.db.exec(this.createTriggers);
    recount(this.db);
  }

  private nextId(): string {
    this.nowMs += this.intervalMs;
    return idAt(this.nowMs) + (++this.changeCount).toString(16).padEnd(20, "a");
  }

  private insert({ id, bucket, name, state, size }: PastRow, content: object): void {
    const born = bucket === SYSTEM_BUCKET ? undefined : stampAt(SERIES, this.changeCount);
    const details = JSON.stringify(Object.assign(content, { shownMs: this.nowMs, born }));
    const checked = withChecksum({ id, bucket, name, expires_ms: null, size, details }, details);
    const changedMs = state === GONE ? this.nowMs + this.intervalMs : this.nowMs;
    this.db.run(INSERT, id, bucket, name, state, changedMs, size, checked, this.seriesId, this.changeCount);
  }
}
