/**
 * With a higher version, nodes create all tables again, which ends the grants on them and locks older nodes out. So
 * prefer additions that older nodes can ignore, like `WITH_KINDS`.
 */
export const SCHEMA_VERSION = 1;

/**
 * For PostgreSQL and SQLite. Times are UTC in ISO 8601, which both databases can compare and
 * convert.
 *
 * Each node writes the rows with its own UUID. `batch` numbers its transactions, so it notices if
 * the database lost one. One of the nodes writes `cask_file_blobs`, where `bytes` is the size of
 * the whole file.
 */
export const SCHEMA = `
CREATE TABLE cask_nodes (
  node TEXT PRIMARY KEY,
  url TEXT NOT NULL,
  zone TEXT NOT NULL,
  replication INTEGER NOT NULL,
  updated TEXT NOT NULL,
  batch BIGINT NOT NULL
);
CREATE TABLE cask_node_states (
  seen_by TEXT NOT NULL,
  node TEXT NOT NULL,
  state TEXT NOT NULL,
  since TEXT NOT NULL,
  PRIMARY KEY (seen_by, node)
);
CREATE TABLE cask_replicas (
  key TEXT NOT NULL,
  node TEXT NOT NULL,
  bytes BIGINT NOT NULL,
  PRIMARY KEY (key, node)
);
CREATE TABLE cask_file_blobs (
  version TEXT NOT NULL,
  part INTEGER NOT NULL,
  key TEXT NOT NULL,
  bucket TEXT NOT NULL,
  name TEXT NOT NULL,
  bytes BIGINT NOT NULL,
  modified TEXT NOT NULL,
  PRIMARY KEY (version, part)
);
CREATE INDEX cask_file_blobs_by_key ON cask_file_blobs (key);

CREATE VIEW cask_live_nodes AS
  SELECT node, url, zone, replication FROM cask_nodes
  WHERE NOT EXISTS (
    SELECT 1 FROM cask_node_states
    WHERE cask_node_states.node = cask_nodes.node AND state IN ('dead', 'left') AND since > updated
  );
CREATE VIEW cask_files AS
  SELECT bucket, name, bytes, modified, version FROM cask_file_blobs WHERE part = 0;
CREATE VIEW cask_bytes_per_bucket AS
  SELECT bucket, count(*) AS files, sum(bytes) AS bytes FROM cask_files GROUP BY bucket;
CREATE VIEW cask_bytes_per_node AS
  SELECT cask_nodes.node, url, zone, count(key) AS replicas, coalesce(sum(bytes), 0) AS bytes
  FROM cask_nodes LEFT JOIN cask_replicas ON cask_replicas.node = cask_nodes.node
  GROUP BY cask_nodes.node, url, zone;
CREATE VIEW cask_bytes_per_zone AS
  SELECT zone, count(*) AS nodes, sum(replicas) AS replicas, sum(bytes) AS bytes
  FROM cask_bytes_per_node GROUP BY zone;
CREATE VIEW cask_under_replicated AS
  SELECT key, max(bytes) AS bytes, count(cask_live_nodes.node) AS replicas
  FROM cask_replicas LEFT JOIN cask_live_nodes ON cask_live_nodes.node = cask_replicas.node
  GROUP BY key
  HAVING count(cask_live_nodes.node) < (SELECT max(replication) FROM cask_live_nodes);
`;

/** `kind` is `blob` or `object`. It is NULL if the replica is unreadable, or a node before 0.7 wrote the row. */
export const WITH_KINDS = `
DROP VIEW IF EXISTS cask_blobs;
ALTER TABLE cask_replicas ADD COLUMN kind TEXT;
CREATE VIEW cask_blobs AS
  SELECT key, max(bytes) AS bytes FROM cask_replicas GROUP BY key HAVING min(kind) = 'blob' AND max(kind) = 'blob';
`;

/** Drops all tables and views, beginning with those that depend on others. */
export const DROP_SCHEMA = [...(SCHEMA + WITH_KINDS).matchAll(/CREATE (TABLE|VIEW) (\w+)/g)]
  .map(([, kind, name]) => `DROP ${kind} IF EXISTS ${name};`)
  .reverse()
  .join("\n");
