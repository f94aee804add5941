import { statSync } from "node:fs";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import type { Client } from "pg";
import { messageOf } from "../../core/errors.ts";
import { connectionStringsOf, isPostgres } from "./postgres-address.ts";

export type Row = Readonly<Record<string, unknown>>;

/** What the index needs of a database. Its SQL is what PostgreSQL and SQLite both understand. */
export interface Database {
  /** Runs several statements without values. */
  run(sql: string): Promise<void>;
  /** `$1` stands for the first value. Lists are passed as JSON. */
  query(sql: string, ...values: (string | number)[]): Promise<Row[]>;
  /** Begins a transaction that waits for others of its kind. */
  readonly beginAlone: string;
}

export function openDatabase(url: string, env: NodeJS.ProcessEnv = {}): Promise<Database> {
  return isPostgres(url) ? openPostgres(url, env) : openSqlite(url);
}

const CONNECT_TIMEOUT_MS = 10_000;

/** Time to wait for other nodes that write to the same file. */
const BUSY_TIMEOUT_MS = 5_000;

/** Any number that other programs hardly use for an advisory lock. */
const LOCK = 1_667_331_947;

async function openPostgres(url: string, env: NodeJS.ProcessEnv): Promise<Database> {
  const client = await connectToFirst(connectionStringsOf(url, env));
  return {
    beginAlone: `BEGIN; SELECT pg_advisory_xact_lock(${LOCK})`,
    async run(sql) {
      await client.query(sql);
    },
    async query(sql, ...values) {
      return (await client.query<Row>(sql, values)).rows;
    },
  };
}

/** Rejects with the reasons of all attempts, as `psql` reports them. */
async function connectToFirst(connectionStrings: readonly string[]): Promise<Client> {
  const pg = await import("pg").then(
    (module) => module.default,
    (error: unknown) => {
      throw new Error(`PostgreSQL needs the package pg (run: npm install pg): ${messageOf(error)}`);
    },
  );
  const reasons = new Set<string>();
  for (const connectionString of connectionStrings) {
    const client = new pg.Client({
      connectionString,
      application_name: "cask",
      connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
      keepAlive: true,
    });
    client.on("error", () => undefined); // the connection was lost: the next query rejects
    try {
      await client.connect();
      return client;
    } catch (error) {
      reasons.add(messageOf(error));
      await client.end();
    }
  }
  throw new Error([...reasons].join("; then: "));
}

async function openSqlite(path: string): Promise<Database> {
  const db = new DatabaseSync(path, { timeout: BUSY_TIMEOUT_MS });
  db.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;");
  const statements = new Map<string, StatementSync>();
  const { ino } = statSync(path);
  return {
    beginAlone: "BEGIN IMMEDIATE",
    async run(sql) {
      const found = statSync(path, { throwIfNoEntry: false });
      if (found?.ino !== ino) throw new Error("the file was replaced or deleted"); // otherwise nobody would see the rows
      db.exec(sql);
    },
    async query(sql, ...values) {
      let statement = statements.get(sql);
      if (!statement) {
        statement = db.prepare(sql.replaceAll("json_array_elements(", "json_each("));
        statements.set(sql, statement);
      }
      return statement.all(Object.fromEntries(values.map((value, i) => [i + 1, value])));
    },
  };
}
