import type { Database } from "./database.ts";
import { DROP_SCHEMA, SCHEMA, SCHEMA_VERSION, WITH_KINDS } from "./schema.ts";

/** How one node sees another, or itself. */
export interface NodeState {
  readonly node: string;
  readonly state: string;
  readonly since: string;
}

/** The row of the node that writes. */
export interface NodeRow {
  readonly node: string;
  readonly url: string;
  readonly zone: string;
  readonly replication: number;
  readonly updated: string;
}

export type Values = readonly (string | number | null)[];

/** Rows begin with an id: a key, or the version of an object. */
export interface Changes {
  readonly rows: readonly Values[];
  /** Ids without rows. */
  readonly gone: readonly string[];
}

export interface Batch {
  readonly node: NodeRow;
  /** A node that has not written since then no longer writes objects. */
  readonly silentSince: string;
  /** Undefined: unchanged. */
  readonly states?: readonly NodeState[] | undefined;
  readonly replicas: Changes;
  readonly files: Changes;
}

export interface Written {
  /** The number of this transaction: one more than the last one, unless the database lost some. */
  readonly batch: number;
  /** Whether this node is the one that writes the object rows. If not, the batch's `files` were ignored. */
  readonly writesFiles: boolean;
}

export type Kind = "replicas" | "files";

/** A part of a sorted list of ids. It has all that are greater than `after`, up to `last`. */
export interface ListPart {
  readonly after: string;
  readonly last: string;
  readonly ids: readonly string[];
  /** The checksum of each id's rows, if these can change. */
  readonly checksums?: readonly string[] | undefined;
}

/** The first digits of each part's hash. Re-encryption and restores give a version other blobs, but keep its id. */
export function checksumOfParts(parts: readonly { readonly key: string }[]): string {
  return parts.map(({ key }) => key.slice(5, 15)).join("");
}

/** `checksumOfParts` in SQL. */
const CHECKSUM_OF_PARTS = "string_agg(substr(key, 6, 10), '' ORDER BY part)";

const ROWS = "FROM json_array_elements($1) WHERE true";
const LISTED = "(SELECT value ->> 0 FROM json_array_elements($1))";

/** Rows of a removed node that are deleted in one transaction. */
const REMOVE_BATCH_COUNT = 5_000;

const SQL = {
  node: `INSERT INTO cask_nodes (node, url, zone, replication, updated, batch) VALUES ($1, $2, $3, $4, $5, 1)
    ON CONFLICT (node) DO UPDATE SET url = excluded.url, zone = excluded.zone, replication = excluded.replication,
      updated = excluded.updated, batch = cask_nodes.batch + 1
    RETURNING batch`,
  /** The claim to write objects ends if its node has not written for a while. */
  claimFiles: `UPDATE cask_index SET files_by = $1
    WHERE NOT EXISTS (SELECT 1 FROM cask_nodes WHERE node = files_by AND updated >= $2)`,
  /** Gives one row of NULLs. The two databases have no common catalog of columns. */
  replicaColumns: "SELECT sample.* FROM cask_index LEFT JOIN (SELECT * FROM cask_replicas LIMIT 0) AS sample ON true",
  filesBy: "SELECT files_by FROM cask_index",
  someReplicas: `SELECT key FROM cask_replicas WHERE node = $1 AND key > $2 ORDER BY key LIMIT ${REMOVE_BATCH_COUNT}`,
  clearStates: "DELETE FROM cask_node_states WHERE seen_by = $1",
  states: `INSERT INTO cask_node_states (seen_by, node, state, since)
    SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3 ${ROWS}`,
  replicas: {
    list: "SELECT key AS id, kind IS NULL AS is_incomplete FROM cask_replicas WHERE key > $1 AND key <= $2 AND node = $3",
    remove: `DELETE FROM cask_replicas WHERE key IN ${LISTED} AND node = $2`,
    add: `INSERT INTO cask_replicas (node, key, bytes, kind)
      SELECT $2, value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2 ${ROWS}
      ON CONFLICT (key, node) DO UPDATE SET bytes = excluded.bytes, kind = excluded.kind`,
  },
  files: {
    list: `SELECT version AS id, ${CHECKSUM_OF_PARTS} AS checksum FROM cask_file_blobs
      WHERE version > $1 AND version <= $2 GROUP BY version`,
    remove: `DELETE FROM cask_file_blobs WHERE version IN ${LISTED}`,
    add: `INSERT INTO cask_file_blobs (version, part, key, bucket, name, bytes, modified)
      SELECT value ->> 0, CAST(value ->> 1 AS INTEGER), value ->> 2, value ->> 3, value ->> 4,
        CAST(value ->> 5 AS BIGINT), value ->> 6 ${ROWS}
      ON CONFLICT (version, part) DO UPDATE SET key = excluded.key`,
  },
} as const;

/** The index as a node writes it. Each method is one transaction; call only one at a time. */
export class IndexTables {
  private readonly db: Database;

  private constructor(db: Database) {
    this.db = db;
  }

  /** Creates the tables if they don't exist. Several nodes may do so at once. */
  static async open(db: Database): Promise<IndexTables> {
    await db.run(db.beginAlone);
    await db.run("CREATE TABLE IF NOT EXISTS cask_index (schema_version INTEGER NOT NULL, files_by TEXT NOT NULL)");
    const [row] = await db.query("SELECT schema_version FROM cask_index");
    const version = Number(row?.["schema_version"] ?? 0);
    if (version > SCHEMA_VERSION) {
      throw new Error(`a newer version of cask created the index (schema ${version}): upgrade this node`);
    }
    if (version < SCHEMA_VERSION) {
      await db.run(DROP_SCHEMA + SCHEMA);
      await db.run(`DELETE FROM cask_index; INSERT INTO cask_index VALUES (${SCHEMA_VERSION}, '')`);
    }
    const [columns = {}] = await db.query(SQL.replicaColumns);
    if (!("kind" in columns)) await db.run(WITH_KINDS);
    await db.run("COMMIT");
    return new IndexTables(db);
  }

  async write({ node, silentSince, states, replicas, files }: Batch): Promise<Written> {
    const { db } = this;
    await db.run("BEGIN");
    const [own] = await db.query(SQL.node, node.node, node.url, node.zone, node.replication, node.updated);
    await db.query(SQL.claimFiles, node.node, silentSince);
    const [index] = await db.query(SQL.filesBy);
    const writesFiles = index?.["files_by"] === node.node;
    if (states) {
      const rows = states.map(({ node: other, state, since }) => [node.node, other, state, since]);
      await db.query(SQL.clearStates, node.node);
      await db.query(SQL.states, JSON.stringify(rows));
    }
    await this.change(SQL.replicas, replicas, [node.node]);
    if (writesFiles) await this.change(SQL.files, files, []);
    await db.run("COMMIT");
    return { batch: Number(own?.["batch"]), writesFiles };
  }

  private async change(
    { remove, add }: { readonly remove: string; readonly add: string },
    { rows, gone }: Changes,
    node: readonly string[],
  ): Promise<void> {
    if (gone.length > 0) await this.db.query(remove, JSON.stringify(gone.map((id) => [id])), ...node);
    if (rows.length > 0) await this.db.query(add, JSON.stringify(rows), ...node);
  }

  /** Returns the ids that only one side has, or whose rows differ. */
  async compare(node: string, kind: Kind, { after, last, ids, checksums }: ListPart): Promise<string[]> {
    const more = kind === "replicas" ? [node] : [];
    const rows = await this.db.query(SQL[kind].list, after, last, ...more);
    const unmatched = new Map(ids.map((id, i) => [id, checksums?.[i]]));
    const surplus: string[] = [];
    for (const row of rows) {
      const id = row["id"] as string;
      const hasOtherRows = row["is_incomplete"] || (checksums && row["checksum"] !== unmatched.get(id));
      if (!unmatched.has(id)) surplus.push(id);
      else if (!hasOtherRows) unmatched.delete(id);
    }
    return [...surplus, ...unmatched.keys()];
  }

  /** Returns the UUIDs of all nodes that have rows. */
  async nodes(): Promise<string[]> {
    return (await this.db.query("SELECT node FROM cask_nodes")).map(({ node }) => node as string);
  }

  /**
   * Deletes some of the replicas of a node that was removed from the cluster, and at last the node.
   * Returns `after` for the next call, or null at the end.
   */
  async removeNode(node: string, after: string): Promise<string | null> {
    const { db } = this;
    const rows = await db.query(SQL.someReplicas, node, after);
    const last = rows.at(-1)?.["key"] as string | undefined;
    await db.run("BEGIN");
    if (last !== undefined) {
      await db.query("DELETE FROM cask_replicas WHERE node = $1 AND key > $2 AND key <= $3", node, after, last);
    } else {
      await db.query("DELETE FROM cask_node_states WHERE seen_by = $1 OR node = $1", node);
      await db.query("DELETE FROM cask_nodes WHERE node = $1", node);
    }
    await db.run("COMMIT");
    return last ?? null;
  }
}
