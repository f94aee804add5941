import { existsSync, type Stats, statfsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { backup, DatabaseSync, type SQLInputValue, type SQLOutputValue, type StatementSync } from "node:sqlite";
import { CaskError, NotYetError } from "../../../core/errors.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { stageReserveOf } from "../../../core/space-policy.ts";

export type Row = Record<string, SQLOutputValue>;

/** Time to wait for another connection that writes. */
const BUSY_TIMEOUT_MS = 10_000;

/** Time to wait for readers of the write-ahead log. Writes wait too. */
const READERS_TIMEOUT_MS = 200;

/** A vacuum reads each page once, and its copy gets a second cache of the same size. */
const VACUUM_CACHE_KIB = 2 * 1_024;

/**
 * After how many pages the write-ahead log starts over, and how much of its file stays then. Without a limit, it would
 * stay as large as the database after a vacuum.
 */
const LOG_LIMITS = {
  normal: { pageCount: 1_000, keptBytes: 128 * 2 ** 20 },
  small: { pageCount: 32, keptBytes: 256 * 2 ** 10 },
};

/** All settings that cask changes, and that SQLite keeps for a connection rather than in the file. */
const CONNECTION_PRAGMAS = [
  "cache_size",
  "synchronous",
  "fullfsync",
  "temp_store",
  "wal_autocheckpoint",
  "journal_size_limit",
];

export type LogSize = keyof typeof LOG_LIMITS;

/** The time of a change while the clock may be wrong: later than all others. */
export const UNCERTAIN_MS = Date.UTC(10_000, 0);

const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

/**
 * Whether SQLite has found a damaged page, or another file than a database. The low byte is the primary result code.
 */
export function isDamagedFile(error: unknown): boolean {
  const { errcode = 0 } = (error ?? {}) as { errcode?: number };
  return [SQLITE_CORRUPT, SQLITE_NOTADB].includes(errcode & 0xff);
}

const SQLITE_IOERR_FSYNC = 1_034;

/** Matches the statements whose results a half-applied backlog would falsify. */
const READS_ROWS = /\b(FROM|JOIN)\s+(versions|deleted_blobs)\b/;

export function catchingUp(): CaskError {
  return new NotYetError("this node is catching up on metadata: use another one, or try again later");
}

export interface SqliteFileOptions {
  /** A name that no process used before. Without it, the database is read-only. */
  readonly series?: string | undefined;
  /** A database in memory, from `serialize`. */
  readonly image?: Uint8Array | undefined;
  /** Called before CORRUPT is thrown. Only the main connection of a `MetadataStore` acts on it. */
  readonly onDamaged: () => void;
}

/** A SQLite database whose statements are prepared once. All methods throw CORRUPT if it is damaged. */
export class SqliteFile {
  readonly onDamaged: () => void;
  /** The time of the write that is running. */
  nowMs = 0;
  /** False if `nowMs` may be wrong. */
  isCertain = true;
  /** What the clocks show, ascending, if they disagree. `nowMs` is the last. */
  disagreeingMs: readonly number[] | undefined;
  /** The prefix of this node's series (`ownerOf` in `version-vectors.ts`). It is empty without a cluster. */
  owner = "";
  /** Set while a backlog is half applied. Statements that read rows then throw DONT_KNOW. */
  hidesRows = false;
  private readonly incarnation: string;
  private readonly isReadOnly: boolean;
  /** Undefined from `disconnect` until the next use. */
  private connection: DatabaseSync | undefined;
  /** The statements that give a new connection the settings of the former one. */
  private settings = "";
  private readonly statements = new Map<string, StatementSync>();
  private readonly defined = new Set<string>();
  private readonly path: string;
  private readonly opened: Stats | undefined;
  private holdsSnapshot = false;
  private hasSyncFailed = false;

  constructor(path: string, { series, image, onDamaged }: SqliteFileOptions) {
    this.path = path;
    this.onDamaged = onDamaged;
    this.isReadOnly = series === undefined;
    this.incarnation = series ?? "";
    if (image) this.db.deserialize(image);
    try {
      this.db.exec(`PRAGMA cache_size = -${Math.floor(memorySizes().sqliteCacheBytes / 1_024)}`);
    } catch (error) {
      // A forgotten connection would keep SQLite's record of this file's locks alive, and so defeat the next exclusive
      // one.
      this.close();
      throw error;
    }
    this.opened = statSync(path, { throwIfNoEntry: false });
  }

  private get db(): DatabaseSync {
    this.connection ??= this.connect();
    return this.connection;
  }

  private connect(): DatabaseSync {
    const connection = new DatabaseSync(this.path, { readOnly: this.isReadOnly, timeout: BUSY_TIMEOUT_MS });
    try {
      connection.exec(this.settings);
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  /** Closes the connection, which must be idle. The next use opens another one with the same settings. */
  disconnect(): void {
    if (!this.connection) return;
    this.settings = CONNECTION_PRAGMAS.map((name) => `PRAGMA ${name} = ${this.pragma(name)};`).join("");
    this.close();
    this.connection = undefined;
  }

  /** Opens the connection now rather than at its next use. */
  reconnect(): void {
    this.connection ??= this.connect();
  }

  /** The name of the series in which this process numbers its changes. */
  get series(): string {
    return this.owner + this.incarnation;
  }

  get timesMs(): readonly number[] {
    return this.disagreeingMs ?? [this.nowMs];
  }

  /** The earliest time that a clock shows. */
  get earliestMs(): number {
    return this.disagreeingMs?.[0] ?? this.nowMs;
  }

  get hasExactTime(): boolean {
    return this.isCertain && this.disagreeingMs === undefined;
  }

  /** The time to store in `changed_ms`. `correctPast` replaces a time that was uncertain before it counts. */
  get changedMs(): number {
    return this.isCertain ? this.nowMs : UNCERTAIN_MS;
  }

  exec(sql: string): void {
    this.db.exec(sql);
  }

  close(): void {
    this.statements.clear();
    if (this.connection?.isOpen) this.connection.close();
  }

  /** False if the file was deleted or replaced after it was opened: then changes are lost. */
  isInPlace(): boolean {
    const named = statSync(this.path, { throwIfNoEntry: false });
    return named?.ino === this.opened?.ino && named?.dev === this.opened?.dev;
  }

  /** True if the file was deleted after it was opened. */
  isMissing(): boolean {
    return this.opened !== undefined && !existsSync(this.path);
  }

  /** Writes all content to another file. The file of this database may have been deleted. */
  async copyTo(path: string): Promise<void> {
    await backup(this.db, path);
  }

  /**
   * The first read after a change writes to the `-shm` file, and would block its
   * thread if the disk hangs. Later ones only read, also on other connections.
   */
  private noteChange(): void {
    try {
      this.getColumns("SELECT 1 FROM sqlite_schema LIMIT 1");
    } catch (_reportedByTheNextRead) {
      // the change is stored, and must not look failed
    }
  }

  /** Whether a table or an index exists. A full disk may have left no room for one that is new in this release. */
  defines(name: string): boolean {
    if (this.defined.has(name)) return true;
    const exists = this.get("SELECT 1 FROM sqlite_schema WHERE name = ?", name) !== undefined;
    if (exists && !this.db.isTransaction) this.defined.add(name);
    return exists;
  }

  serialize(): Uint8Array {
    return this.db.serialize();
  }

  transaction<T>(work: () => T): T {
    if (this.hasSyncFailed) this.replaceLog();
    this.statement("BEGIN IMMEDIATE").run();
    try {
      const result = work();
      this.statement("COMMIT").run();
      this.noteChange();
      return result;
    } catch (error) {
      this.hasSyncFailed = (error as { errcode?: number }).errcode === SQLITE_IOERR_FSYNC;
      if (this.db.isTransaction) this.db.exec("ROLLBACK");
      throw this.problem(error);
    }
  }

  /**
   * After a failed sync, Linux treats the unwritten pages of the write-ahead log as clean, so the next sync succeeds
   * without them. They may belong to an earlier transaction of `withoutSync`. Recovery after a power cut would stop at
   * that gap, and drop all that was acknowledged since. So the log's content moves into the database while the page
   * cache still has it.
   */
  private replaceLog(): void {
    if (!this.truncateLog()) throw new Error("a sync of its log has failed, and a reader still uses that log");
    this.hasSyncFailed = false;
  }

  /** The next durable transaction also makes the changes of `work` durable. */
  withoutSync<T>(work: () => T): T {
    this.db.exec("PRAGMA synchronous = NORMAL");
    try {
      return work();
    } finally {
      this.db.exec("PRAGMA synchronous = FULL");
    }
  }

  /** Rebuilds the file without its unused space, by way of a temporary copy. */
  rebuild(copyIn: "FILE" | "MEMORY"): void {
    const vacuum = () => this.withPragma("cache_size", -VACUUM_CACHE_KIB, () => this.db.exec("VACUUM"));
    this.withTemporaryData(copyIn, vacuum);
  }

  /** Runs CREATE INDEX, which sorts in temporary files, and frees the space that it took in the write-ahead log. */
  buildIndex(sql: string): void {
    try {
      this.withTemporaryData("FILE", () => this.db.exec(sql));
    } finally {
      this.truncateLog();
    }
  }

  private withTemporaryData(place: "FILE" | "MEMORY", work: () => void): void {
    // The system's temporary folder may be in memory, read-only, or on a disk whose space nobody has checked.
    const isBeside = place === "FILE" && this.opened !== undefined;
    if (isBeside) this.db.exec(`PRAGMA temp_store_directory = '${dirname(this.path).replaceAll("'", "''")}'`);
    try {
      this.withPragma("temp_store", place, work);
    } finally {
      if (isBeside) this.db.exec("PRAGMA temp_store_directory = ''");
    }
  }

  /** Measures the database's disk, which need not be that of the data folder. The ballast does not count as free. */
  diskSpace(): { readonly freeBytes: number; readonly totalBytes: number } {
    if (!this.opened) return { freeBytes: Number.POSITIVE_INFINITY, totalBytes: Number.POSITIVE_INFINITY };
    const stats = statfsSync(dirname(this.path));
    return { freeBytes: stats.bavail * stats.frsize, totalBytes: stats.blocks * stats.frsize };
  }

  /** The size of the database file, without the pages that are only in its log so far. */
  fileBytes(): number {
    return statSync(this.path, { throwIfNoEntry: false })?.size ?? 0;
  }

  /** The space that temporary files may take. */
  roomBytes(): number {
    const { freeBytes, totalBytes } = this.diskSpace();
    return freeBytes - stageReserveOf(totalBytes);
  }

  /**
   * The space that new rows can take: the unused pages of the file, and what is free on its disk after a checkpoint.
   */
  freeBytes(): number {
    const pragma = (name: string) => Number(this.get(`PRAGMA ${name}`)?.[name]);
    const usedBytes = (pragma("page_count") - pragma("freelist_count")) * pragma("page_size");
    return this.diskSpace().freeBytes + this.fileBytes() - usedBytes;
  }

  limitLog(size: LogSize): void {
    const { pageCount } = LOG_LIMITS[size];
    const keptBytes = Math.min(LOG_LIMITS[size].keptBytes, Math.floor(this.diskSpace().totalBytes / 16));
    this.db.exec(`PRAGMA wal_autocheckpoint = ${pageCount}; PRAGMA journal_size_limit = ${keptBytes}`);
  }

  /** Empties the write-ahead log. Returns false if a reader still needs it. */
  truncateLog(): boolean {
    const truncate = () => this.get("PRAGMA wal_checkpoint(TRUNCATE)")?.["busy"] === 0;
    return this.withPragma("busy_timeout", READERS_TIMEOUT_MS, truncate);
  }

  private pragma(name: string): SQLOutputValue | undefined {
    return Object.values(this.db.prepare(`PRAGMA ${name}`).get() as Row)[0];
  }

  private withPragma<T>(name: string, value: string | number, work: () => T): T {
    const former = this.pragma(name);
    this.db.exec(`PRAGMA ${name} = ${value}`);
    try {
      return this.checked(work);
    } finally {
      this.db.exec(`PRAGMA ${name} = ${former}`);
    }
  }

  private statement(sql: string, hasColumns = false): StatementSync {
    if (this.hidesRows && READS_ROWS.test(sql)) throw catchingUp();
    let statement = this.statements.get(sql);
    if (!statement) {
      statement = this.db.prepare(sql);
      statement.setReturnArrays(hasColumns);
      this.statements.set(sql, statement);
    }
    return statement;
  }

  /** Returns the first row of a query. `Result` names its columns, whose types the STRICT tables enforce. */
  get<Result = Row>(sql: string, ...values: SQLInputValue[]): NoInfer<Result> | undefined {
    return this.checked(() => this.statement(sql).get(...values) as Result | undefined);
  }

  /**
   * Returns the first row as an array, which is faster than `get`. Use no other method with the same SQL: the prepared
   * statement is cached, and keeps the form of its results.
   */
  getColumns<Columns = SQLOutputValue[]>(sql: string, ...values: SQLInputValue[]): NoInfer<Columns> | undefined {
    return this.checked(() => this.statement(sql, true).get(...values) as Columns | undefined);
  }

  all<Result = Row>(sql: string, ...values: SQLInputValue[]): NoInfer<Result>[] {
    return this.checked(() => this.statement(sql).all(...values) as Result[]);
  }

  run(sql: string, ...values: SQLInputValue[]) {
    return this.checked(() => this.statement(sql).run(...values));
  }

  /** Reads rows one by one. Must be used within `checked`. The values may be one object, for a statement with names. */
  iterate<Result = Row>(
    sql: string,
    ...values: SQLInputValue[] | [Record<string, SQLInputValue>]
  ): Iterable<NoInfer<Result>> {
    return this.statement(sql).iterate(...(values as SQLInputValue[])) as Iterable<Result>;
  }

  /** Reads rows one by one as arrays, for listings. As with `getColumns`, use no other method with the same SQL. */
  iterateColumns<Columns>(
    sql: string,
    ...values: SQLInputValue[] | [Record<string, SQLInputValue>]
  ): Iterable<Columns> {
    return this.statement(sql, true).iterate(...(values as SQLInputValue[])) as Iterable<Columns>;
  }

  /** Lets synchronous work see the rows of a half-applied backlog. */
  despiteBacklog<T>(work: () => T): T {
    const { hidesRows } = this;
    this.hidesRows = false;
    try {
      return work();
    } finally {
      this.hidesRows = hidesRows;
    }
  }

  /** Reports damage that `work` meets as CORRUPT. */
  checked<T>(work: () => T): T {
    try {
      return work();
    } catch (error) {
      throw this.problem(error);
    }
  }

  /** Like `checked`, and all statements of `read` see the same snapshot, which a running statement holds for them. */
  inSnapshot<T>(read: () => T): T {
    if (this.holdsSnapshot) return this.checked(read);
    return this.checked(() => {
      const holder = this.statement("SELECT 1 FROM sqlite_schema").iterate();
      try {
        holder.next();
        this.holdsSnapshot = true;
        return read();
      } finally {
        this.holdsSnapshot = false;
        holder.return?.();
      }
    });
  }

  /**
   * Runs a read on a snapshot taken at the first `next`, and reports damage as CORRUPT. The snapshot is an open
   * transaction, so nothing else may use the connection until the generator ends.
   */
  *atOneMoment<T>(read: Iterable<T>): Generator<T> {
    this.db.exec("BEGIN");
    try {
      yield* read;
    } catch (error) {
      throw this.problem(error);
    } finally {
      if (this.db.isTransaction) this.db.exec("ROLLBACK"); // it has only read
    }
  }

  /**
   * Returns CORRUPT if the file is damaged, and any other error as it is. Malformed JSON counts, because
   * SQLite can neither change nor delete its row. So callers must check the JSON of peers first. SQLite has no result
   * code of its own for it, which leaves only its message. `damaged-rows.test.ts` fails if that changes.
   */
  private problem(error: unknown): unknown {
    const { code, name, message } = error as Error & { code?: string };
    const isMalformed = name === "SyntaxError" || message === "malformed JSON" || code === "ERR_OUT_OF_RANGE";
    if (!isMalformed && !isDamagedFile(error)) return error;
    this.onDamaged();
    return new CaskError("CORRUPT", "the metadata database is damaged on this node", error);
  }
}
