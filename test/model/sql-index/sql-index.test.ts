import { once } from "node:events";
import { copyFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { Feed, type Source } from "../../../src/model/sql-index/feed.ts";
import { SCHEMA } from "../../../src/model/sql-index/schema.ts";
import { SqlIndex } from "../../../src/model/sql-index/sql-index.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const DAY_MS = 86_400_000;
const folders = new TemporaryFolders();
const clock = new ManualClock();
const { signal } = new AbortController();
let path: string;
let nodes: TestNode[];

beforeEach(async () => {
  path = join(await folders.make(), "index.sqlite");
  nodes = [];
});
afterEach(() => Promise.all(nodes.map(({ index }) => index.close())));
afterAll(() => folders.removeAll());

/** Rows by id, as the disk of a node has them. */
class Rows implements Source {
  readonly map = new Map<string, number>();
  readonly isReady = () => true;
  readonly list = (after: string, limit: number) =>
    [...this.map.keys()]
      .filter((id) => id > after)
      .sort()
      .slice(0, limit);
  readonly rows: Source["rows"];

  constructor(columns: (id: string, bytes: number) => (string | number)[]) {
    this.rows = async (id) => {
      const bytes = this.map.get(id);
      return bytes === undefined ? [] : [columns(id, bytes)];
    };
  }
}

/** The version of each file is its name. */
const fileRows = () => new Rows((id, bytes) => [id, 0, `sha1:${id}`, "docs", id, bytes, "2026-01-01T00:00:00.000Z"]);

class TestNode {
  readonly name: string;
  readonly replicas = new Rows((id, bytes) => [id, bytes, "blob"]);
  readonly files: Rows;
  readonly removed = new Set<string>();
  state = "alive";
  index: SqlIndex;

  constructor(name: string, files = fileRows()) {
    this.name = name;
    this.files = files;
    this.index = this.open();
    nodes.push(this);
  }

  private open(): SqlIndex {
    return new SqlIndex({
      url: path,
      replicas: this.replicas,
      files: this.files,
      self: () => ({ node: this.name, url: `http://${this.name}`, zone: "", replication: 2 }),
      states: () => [{ node: this.name, state: this.state, since: "2026-01-01T00:00:00.000Z" }],
      isRemoved: (node) => this.removed.has(node),
      yieldTo: async () => undefined,
      clock,
    });
  }

  async restart(): Promise<void> {
    await this.index.close();
    this.index = this.open();
  }

  store(...keys: string[]): void {
    for (const key of keys) {
      this.replicas.map.set(key, key.length);
      this.index.noteReplica(key);
    }
  }

  delete(key: string): void {
    this.replicas.map.delete(key);
    this.index.noteReplica(key);
  }

  async write(): Promise<void> {
    while ((await this.index.step(signal)) === "busy");
  }

  /** Writes, also without changes. */
  async writeLater(ms = 30_000): Promise<void> {
    await clock.advance(ms);
    await this.write();
  }
}

function query(sql: string): unknown[][] {
  const db = new DatabaseSync(path);
  try {
    return db
      .prepare(sql)
      .all()
      .map((row) => Object.values(row));
  } finally {
    db.close();
  }
}

const keysOf = (node: TestNode) =>
  query(`SELECT key FROM cask_replicas WHERE node = '${node.name}' ORDER BY key`).flat();
const fileNames = () => query("SELECT name FROM cask_files ORDER BY name").flat();

test("the index has the replicas of a node, also after some were stored and deleted", async () => {
  const node = new TestNode("a");
  node.replicas.map.set("k1", 7); // it was there before the start
  await node.write();
  node.store("k2", "k3");
  node.delete("k1");
  await node.write();
  expect(query("SELECT node, key, bytes FROM cask_replicas ORDER BY key")).toEqual([
    ["a", "k2", 2],
    ["a", "k3", 2],
  ]);
});

test("several nodes create the tables at once, and each has rows of its own", async () => {
  const all = ["a", "b", "c", "d"].map((name) => new TestNode(name));
  for (const node of all) node.store(`key-of-${node.name}`, "shared");
  await Promise.all(all.map((node) => node.write()));
  for (const node of all) expect(keysOf(node)).toEqual([`key-of-${node.name}`, "shared"]);
});

test("rows that were lost or changed without a trace are repaired after a day, and at the next start", async () => {
  const node = new TestNode("a");
  node.store("k1", "k2", "k3");
  await node.write();
  const damage = () =>
    query("DELETE FROM cask_replicas WHERE key = 'k2'") &&
    query("INSERT INTO cask_replicas (key, node, bytes) VALUES ('k4', 'a', 1)");
  damage();
  await node.writeLater(DAY_MS / 2);
  expect(keysOf(node)).toEqual(["k1", "k3", "k4"]);
  await node.writeLater(DAY_MS / 2);
  expect(keysOf(node)).toEqual(["k1", "k2", "k3"]);
  damage();
  await node.restart();
  await node.write();
  expect(keysOf(node)).toEqual(["k1", "k2", "k3"]);
});

test("a database that was restored from an old backup is repaired within half a minute", async () => {
  const node = new TestNode("a");
  node.store("k1", "k2");
  await node.write();
  await node.index.close();
  copyFileSync(path, `${path}.old`);
  node.store("k3");
  node.delete("k1");
  node.files.map.set("f1", 1);
  node.index.noteFile("f1");
  await node.write();
  await node.index.close();
  copyFileSync(`${path}.old`, path);
  expect(keysOf(node)).toEqual(["k1", "k2"]);
  await node.writeLater();
  expect([keysOf(node), fileNames()]).toEqual([["k2", "k3"], ["f1"]]);
});

test.each([
  ["file", () => rmSync(path), "the file was replaced or deleted"],
  ["table", () => query("DROP TABLE cask_index"), "no such table: cask_index"],
])("after its %s was deleted, the index is made again", async (_what, remove, reason) => {
  const both = [new TestNode("a"), new TestNode("b")];
  for (const node of both) {
    node.store("k1", `key-of-${node.name}`);
    await node.write();
  }
  remove();
  await clock.advance(30_000);
  await expect(both[0]?.write()).rejects.toThrow(reason);
  for (const node of both) await node.write().catch(() => node.write());
  for (const node of both) expect(keysOf(node)).toEqual(["k1", `key-of-${node.name}`]);
});

test("one node writes the files, and another takes over when it is silent for more than 90 seconds", async () => {
  const files = fileRows();
  files.map.set("f1", 1).set("f2", 2);
  const a = new TestNode("a", files);
  const b = new TestNode("b", files);
  await a.write();
  await b.write();
  expect([a, b].map(({ index }) => index.status().writes_files)).toEqual([true, false]);
  files.map.delete("f1");
  files.map.set("f3", 3);
  await b.writeLater(80_000);
  expect(fileNames()).toEqual(["f1", "f2"]);
  await b.writeLater();
  expect(fileNames()).toEqual(["f2", "f3"]);
  // The first node returns with an older list, and must not write it.
  a.files.map.clear();
  a.index.noteFile("f2");
  await a.write();
  expect(a.index.status().writes_files).toBe(false);
  expect(fileNames()).toEqual(["f2", "f3"]);
});

test("the rows of a node that was removed from the cluster are deleted, those of a dead one are kept", async () => {
  const a = new TestNode("a");
  const b = new TestNode("b");
  const c = new TestNode("c");
  for (const node of [a, b, c]) {
    node.store("k1", "k2");
    await node.write();
  }
  a.removed.add("b");
  await a.writeLater();
  expect([a, b, c].map((node) => keysOf(node).length)).toEqual([2, 0, 2]);
  expect(query("SELECT node FROM cask_nodes ORDER BY node").flat()).toEqual(["a", "c"]);
});

test("what a failed write had is in the next one", async () => {
  const node = new TestNode("a");
  await node.write();
  const rename = (from: string, to: string) => query(`ALTER TABLE ${from} RENAME TO ${to}`);
  rename("cask_replicas", "away");
  node.store("k1");
  node.state = "suspect";
  await expect(node.write()).rejects.toThrow("cask_replicas");
  rename("away", "cask_replicas");
  await node.write();
  expect([keysOf(node), query("SELECT state FROM cask_node_states")]).toEqual([["k1"], [["suspect"]]]);
});

test("an index of a newer version is left alone, and that of an older one is made again", async () => {
  const node = new TestNode("a");
  node.store("k1");
  await node.write();
  query("UPDATE cask_index SET schema_version = 1000");
  await node.restart();
  await expect(node.write()).rejects.toThrow(
    "a newer version of cask created the index (schema 1000): upgrade this node",
  );
  expect(keysOf(node)).toEqual(["k1"]);
  query("UPDATE cask_index SET schema_version = 0");
  await node.write();
  expect(keysOf(node)).toEqual(["k1"]);
});

test("a database that accepts connections but never answers is given up after 30 seconds, or when the node stops", async () => {
  const silent = createServer(() => undefined).listen(0, "127.0.0.1");
  await once(silent, "listening");
  path = `postgres://cask:secret@127.0.0.1:${(silent.address() as AddressInfo).port}/cask`;
  try {
    const node = new TestNode("a");
    const late = expect(node.index.step(signal)).rejects.toThrow("did not answer within 30 s");
    await clock.advance(30_000);
    await late;
    const stopping = new AbortController();
    const stopped = expect(node.index.step(stopping.signal)).rejects.toThrow("stopping");
    stopping.abort(new Error("stopping"));
    await stopped;
  } finally {
    silent.close();
  }
});

test("changes beyond the limit are left to the next comparison", () => {
  const feed = new Feed(new Rows(() => []));
  const part = feed.nextPart(0, 10);
  if (part) feed.compared(part, []);
  for (let i = 0; i < 100_000; i++) feed.note(`k${i}`);
  expect(feed.waiting).toBe(100_000);
  expect(feed.isComparing).toBe(false);
  feed.note("one more");
  expect(feed.waiting).toBe(100_000);
  expect(feed.isComparing).toBe(true);
});

test("an index of version 0.6 gains the kinds in place, and nodes of that version can still write to it", async () => {
  const addAsOlderNode = (key: string, node: string) =>
    query(`INSERT INTO cask_replicas (node, key, bytes) VALUES ('${node}', '${key}', 2)`);
  const db = new DatabaseSync(path);
  db.exec(`${SCHEMA} CREATE TABLE cask_index AS SELECT 1 AS schema_version, '' AS files_by`);
  db.close();
  addAsOlderNode("k1", "upgraded");
  addAsOlderNode("k1", "older");
  const node = new TestNode("upgraded");
  node.replicas.map.set("k1", 2);
  await node.write();
  addAsOlderNode("k2", "older");
  expect(query("SELECT key, node, kind FROM cask_replicas ORDER BY key, node")).toEqual([
    ["k1", "older", null],
    ["k1", "upgraded", "blob"],
    ["k2", "older", null],
  ]);
  expect(query("SELECT key, bytes FROM cask_blobs")).toEqual([["k1", 2]]);
  expect(query("SELECT schema_version FROM cask_index")).toEqual([[1]]);

  query("INSERT INTO cask_replicas VALUES ('k1', 'with-intact-footer', 2, 'object')");
  expect(query("SELECT key FROM cask_blobs")).toEqual([]);
});
