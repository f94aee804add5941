import { readFileSync } from "node:fs";
import { type ProcessCluster, until } from "./processes.ts";

export type RunQuery = (sql: string) => Promise<Record<string, unknown>[]>;

export interface DocumentedQuery {
  readonly question: string;
  readonly sql: string;
}

/** The table of an application that one of the queries uses. */
export const DOCUMENTS = "CREATE TABLE documents (blob TEXT PRIMARY KEY)";

/** Returns the queries in docs/sql-index.md. */
export function documentedQueries(): DocumentedQuery[] {
  const text = readFileSync("docs/sql-index.md", "utf8");
  const pattern = /^-- ([^\n?]+\?)[^\n]*\n(?:--[^\n]*\n)*(SELECT .*?;)$/gms;
  return [...text.matchAll(pattern)].map(([, question = "", sql = ""]) => ({ question, sql }));
}

const EMPTY = "sha1:da39a3ee5e6b4b0d3255bfef95601890afd80709";

/** Two replicas are wanted. Nodes a and b share a zone, and d has died. */
const EXAMPLE = [
  ...["cask_nodes", "cask_node_states", "cask_replicas", "cask_file_blobs"].map((table) => `DELETE FROM ${table}`),
  DOCUMENTS,
  "INSERT INTO documents VALUES ('sha1:1')",
  `INSERT INTO cask_nodes VALUES ('a', 'http://a', 'east', 2, '2026-01-01', 1), ('b', 'http://b', 'east', 2, '2026-01-01', 1),
    ('c', 'http://c', 'west', 2, '2026-01-01', 1), ('d', 'http://d', 'west', 2, '2026-01-01', 1)`,
  "INSERT INTO cask_node_states VALUES ('a', 'b', 'alive', '2026-01-01'), ('a', 'd', 'dead', '2026-01-02')",
  `INSERT INTO cask_replicas (key, node, bytes) VALUES ('${EMPTY}', 'a', 0), ('${EMPTY}', 'c', 0), ('sha1:1', 'a', 1), ('sha1:1', 'b', 1),
    ('sha1:2', 'a', 20), ('sha1:2', 'd', 20), ('sha1:3', 'c', 300), ('sha1:4', 'b', 4000), ('sha1:4', 'c', 4000)`,
  "UPDATE cask_replicas SET kind = CASE WHEN key IN ('sha1:1', 'sha1:3') THEN 'blob' ELSE 'object' END",
  `INSERT INTO cask_file_blobs VALUES ('v1', 0, '${EMPTY}', 'docs', 'empty', 0, '2026-01-01'),
    ('v2', 0, 'sha1:2', 'videos', 'parts', 4020, '2026-01-01'), ('v2', 1, 'sha1:4', 'videos', 'parts', 4020, '2026-01-01')`,
];

/** The rows that each documented query must return for the example. */
export const EXAMPLE_ANSWERS = {
  "Which blobs have too few replicas?": ["sha1:2 20 1", "sha1:3 300 1"],
  "Which files do they belong to?": ["videos parts 1"],
  "How much does each node hold?": ["a http://a 3 21", "b http://b 2 4001", "c http://c 3 4300", "d http://d 1 20"],
  "How large is each bucket?": ["docs 1 0", "videos 1 4020"],
  "Which nodes are not well, and who says so?": ["d dead 2026-01-02 a"],
  "Which nodes hold the only replica of a blob?": ["c 1 300"],
  "Which blobs would be unavailable if one zone lost its power?": ["sha1:1 east", "sha1:2 east", "sha1:3 west"],
  "Where is this blob, and which files use it?": ["a docs empty", "c docs empty"],
  "Which files are the largest?": ["docs empty 0 2026-01-01", "videos parts 4020 2026-01-01"],
  "Which blobs does nothing refer to any more?": ["sha1:3 300"],
};

/** Kills the nodes, replaces their rows with the example, and returns the sorted rows of each documented query. */
export async function answersForExample(cluster: ProcessCluster, query: RunQuery): Promise<Record<string, string[]>> {
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  for (const statement of EXAMPLE) await query(statement);
  const answers: Record<string, string[]> = {};
  for (const { question, sql } of documentedQueries()) {
    answers[question] = (await query(sql)).map((row) => Object.values(row).join(" ")).sort();
  }
  return answers;
}

/** Resolves when the index has exactly the replicas that are on the disks of all nodes. */
export async function untilIndexed(cluster: ProcessCluster, query: RunQuery, timeoutMs = 60_000): Promise<void> {
  const ofDisks = async () => {
    const lists = cluster.nodes.map(async ({ name, copies }) =>
      [...(await copies.sizes())].map(([key, bytes]) => `${name} ${key} ${bytes}`),
    );
    return (await Promise.all(lists)).flat().sort();
  };
  const ofIndex = async () =>
    (await query("SELECT node, key, bytes FROM cask_replicas")).map((row) => Object.values(row).join(" ")).sort();
  const isEqual = async () => {
    const expected = await ofDisks();
    const found = await ofIndex();
    if (expected.length > 0 && expected.join() === found.join()) return true;
    const missing = expected.filter((row) => !found.includes(row)).length;
    throw new Error(`${missing} rows are missing, and ${found.length - expected.length + missing} are wrong`);
  };
  await until("the index has all replicas", isEqual, timeoutMs);
}
