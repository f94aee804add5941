import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { LIVE, MARKER_SIZE, NONCURRENT, OPEN } from "../../../src/model/metadata/store/format/stored-row.ts";
import { openTable } from "../../../src/model/metadata/store/table.ts";
import { SqlIndex } from "../../../src/model/sql-index/sql-index.ts";
import { buildIndex } from "../../../src/server/node/sql-index.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Workers do not wait a second between their steps. */
class FastClock extends SystemClock {
  override timer(ms: number, then: () => void): () => void {
    return super.timer(ms < 2_000 ? 1 : ms, then);
  }
}

test("the index follows what a node stores and deletes, except blobs that it can't read", async () => {
  const path = join(await folders.make(), "index.sqlite");
  const node = await startNode({ CASK_INDEX: path, CASK_ZONE: "here" }, { clock: new FastClock() });
  const query = (sql: string) => {
    const db = new DatabaseSync(path);
    try {
      return db
        .prepare(sql)
        .all()
        .map((row) => Object.values(row));
    } finally {
      db.close();
    }
  };
  const files = () => query("SELECT bucket, name, bytes FROM cask_files ORDER BY name");
  const send = (method: string, file: string, body: string | null = null) =>
    fetch(`${node.url}/files/${file}`, { method, body });
  const unreadable = keyOfBytes(Buffer.from("unreadable"));
  const stat = Inventory.prototype.stat;
  const reading = jest.spyOn(Inventory.prototype, "stat").mockImplementation(function (this: Inventory, key) {
    return key === unreadable ? Promise.reject(new Error("EIO")) : stat.call(this, key);
  });
  const get = Inventory.prototype.get;
  const opening = jest.spyOn(Inventory.prototype, "get").mockImplementation(function (this: Inventory, key) {
    return key === unreadable ? Promise.reject(new Error("EIO")) : get.call(this, key);
  });
  for (const body of ["unreadable", "a blob"]) {
    expect((await fetch(node.url, { method: "POST", body })).status).toBe(200);
  }
  await send("PUT", "docs/a", "12345");
  await send("PUT", "docs/b", "1");
  await until("both files are there", async () => files().length === 2);
  expect(files()).toEqual([
    ["docs", "a", 5],
    ["docs", "b", 1],
  ]);
  await until("all replicas are there", async () => query("SELECT key FROM cask_replicas").length === 3);
  const key = keyOfBytes(Buffer.from("a blob"));
  expect(query(`SELECT bytes FROM cask_replicas WHERE key = '${key}'`)).toEqual([[6]]);
  expect(query("SELECT key FROM cask_blobs")).toEqual([[key]]);
  expect(query("SELECT url, zone, replication FROM cask_nodes")).toEqual([[expect.any(String), "here", 1]]);
  expect(query("SELECT state FROM cask_node_states")).toEqual([["alive"]]);
  await send("DELETE", "docs/a");
  await until("the file is gone", async () => files().length === 1);
  await node.stop();
  reading.mockRestore();
  opening.mockRestore();
});

describe("what the index copies", () => {
  function setUp(table: object = {}) {
    const clock = new ManualClock(0);
    const members = () =>
      [true, false].map((isMet) => ({
        isMet,
        nodeInfo: { uuid: isMet ? "met" : "unmet" },
        state: "dead",
        stateSinceMs: 2_000,
      }));
    const status = jest.spyOn(SqlIndex.prototype, "status");
    buildIndex(
      stub({
        config: { CASK_INDEX: ":memory:" },
        members: { cluster: { uuid: "self", members } },
        replicas: { backend: {} },
        objectLayer: { replicator: { provides: () => true } },
        metastore: { table: { versionVector: jest.fn(), ...table } },
        clock,
      }),
    )?.status();
    const { options } = stub<{ options: ConstructorParameters<typeof SqlIndex>[0] }>(status.mock.contexts[0]);
    status.mockRestore();
    return { ...options, clock };
  }

  test("has members that were not met only after a minute", async () => {
    const { clock, states } = setUp();
    await clock.advance(60_000);
    expect(states().map(({ node, since }) => [node, Date.parse(since)])).toEqual([
      ["self", 0],
      ["met", 2_000],
    ]);
    await clock.advance(1);
    expect(states().map(({ node }) => node)).toEqual(["self", "met", "unmet"]);
  });

  test.each([
    [{}, 1],
    [{ state: OPEN }, 0],
    [{ state: NONCURRENT }, 0],
    [{ size: MARKER_SIZE }, 0],
    [{ bucket: "" }, 0],
  ])("has an empty file with %j in %i rows", async (more, count) => {
    const { bucket, state, size } = { bucket: "docs", state: LIVE, size: 0, ...more };
    const table = openTable(":memory:", "series");
    const details = JSON.stringify({ modifiedMs: 0, parts: [{}] });
    table.run("INSERT INTO versions VALUES ('id', ?, 'a', ?, 0, NULL, ?, ?, 1, 1, 0)", bucket, state, size, details);
    expect(await setUp(table).files.rows("id")).toHaveLength(count);
    table.close();
  });
});
