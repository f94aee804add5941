import { setImmediate } from "node:timers/promises";
import { Thread } from "../../../src/core/threads/thread.ts";
import { openDatabase } from "../../../src/model/sql-index/database.ts";
import { isoTime, SqlIndex } from "../../../src/model/sql-index/sql-index.ts";
import type { Batch } from "../../../src/model/sql-index/tables.ts";
import { IndexTables } from "../../../src/model/sql-index/tables.ts";
import { IndexThread } from "../../../src/model/sql-index/thread.ts";
import { systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { stub } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const { signal } = new AbortController();
afterEach(() => jest.restoreAllMocks());

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("each change is committed when it resolves, by a database that takes one statement at a time", async () => {
  const path = `${await folders.make()}/index.sqlite`;
  const database = await openDatabase(path);
  const reader = await openDatabase(path);
  let isBusy = false;
  async function remotely<T>(statement: () => Promise<T>): Promise<T> {
    if (isBusy) throw new Error("another statement is running");
    isBusy = true;
    await setImmediate();
    isBusy = false;
    return statement();
  }
  const tables = await IndexTables.open({
    beginAlone: database.beginAlone,
    run: (sql) => remotely(() => database.run(sql)),
    query: (sql, ...values) => remotely(() => database.query(sql, ...values)),
  });
  const rowsOf = (table: string) => reader.query(`SELECT * FROM cask_${table}`);
  expect(await rowsOf("index")).toHaveLength(1);

  const write = (id: string, gone: string[]) =>
    tables.write({
      node: { node: "a", url: "http://a", zone: "", replication: 1, updated: isoTime(0) },
      silentSince: isoTime(0),
      states: [{ node: id, state: "alive", since: isoTime(0) }],
      replicas: { rows: [[id, 1]], gone },
      files: { rows: [[id, 1, "hash", "docs", "a", 1, isoTime(0)]], gone },
    });
  await write("old", []);
  expect(await write("new", ["old"])).toEqual({ batch: 2, writesFiles: true });
  expect(await rowsOf("replicas")).toMatchObject([{ key: "new" }]);
  expect(await rowsOf("file_blobs")).toMatchObject([{ version: "new" }]);
  expect(await rowsOf("node_states")).toMatchObject([{ node: "new" }]);

  expect(await tables.removeNode("a", "")).toBe("new");
  expect(await rowsOf("replicas")).toEqual([]);
  expect(await tables.removeNode("a", "new")).toBeNull();
  expect(await rowsOf("nodes")).toEqual([]);
  expect(await rowsOf("node_states")).toEqual([]);
});

describe("the index", () => {
  const STATES = [{ node: "a", state: "alive" }];

  function setUp(writesFiles = true) {
    const clock = new ManualClock();
    let batch = 0;
    const database = {
      write: slow(() => ({ batch: ++batch, writesFiles })),
      compare: slow([]),
      nodes: slow(["a"]),
      removeNode: slow((_node: string, after: string) => (after === "" ? "k" : null)),
    };
    jest.spyOn(IndexThread.prototype, "call").mockImplementation((_signal, name, ...args) => database[name](...args));
    const source = { isReady: () => true, list: () => [], rows: async (id: string) => (id === "k" ? [[id]] : []) };
    const yieldTo = slow();
    const index = new SqlIndex(
      stub({
        clock,
        replicas: source,
        files: source,
        self: () => ({ node: "a" }),
        states: () => STATES,
        isRemoved: (node: string) => node === "b",
        yieldTo,
      }),
    );
    const stepAfter = (ms: number) => clock.advance(ms).then(() => index.step(signal));
    const lastBatch = () => database.write.mock.lastCall[0] as Batch;
    return { clock, database, yieldTo, index, stepAfter, lastBatch };
  }

  test("yields to clients before it compares, and while it deletes the rows of a removed node", async () => {
    const { database, yieldTo, stepAfter } = setUp();
    await whileBlocked(
      yieldTo,
      () => stepAfter(0),
      () => expect(database.compare).not.toHaveBeenCalled(),
    );
    await whileBlocked(database.compare, () => stepAfter(0));
    database.nodes.mockResolvedValue(["a", "b"]);
    await whileBlocked(
      yieldTo,
      () => stepAfter(30_000),
      () => expect(database.removeNode).toHaveBeenCalledTimes(1),
    );
    expect(database.removeNode.mock.calls).toEqual([
      ["b", ""],
      ["b", "k"],
    ]);
  });

  test("writes twice a minute when it is idle", async () => {
    const { clock, database, stepAfter, lastBatch } = setUp();
    expect(await stepAfter(0)).toBe("busy");
    expect(lastBatch().silentSince).toBe(isoTime(clock.wallMs() - 90_000));
    expect(await stepAfter(29_999)).toBe("idle");
    expect(database.write).toHaveBeenCalledTimes(1);
    await stepAfter(1);
    expect(database.write).toHaveBeenCalledTimes(2);
  });

  test("keeps changes that failed, and compares both tables if the database has lost a transaction", async () => {
    const { database, index, stepAfter } = setUp();
    await stepAfter(0);
    index.noteReplica("k");
    index.noteFile("v");
    database.write.mockRejectedValueOnce(systemError("EIO")).mockResolvedValueOnce({ batch: 1, writesFiles: true });
    await expect(stepAfter(0)).rejects.toThrow("EIO");
    expect(index.status().waiting).toBe(2);
    await stepAfter(0);
    expect(index.status().waiting).toBe(0);
    database.compare.mockClear();
    await stepAfter(0);
    expect(database.compare.mock.calls.map(([, table]) => table).sort()).toEqual(["files", "replicas"]);
    expect(database.nodes).toHaveBeenCalledTimes(1);
  });

  test("writes 2,000 changes at a time before it compares, and the states only if the database may lack them", async () => {
    const { database, index, lastBatch } = setUp(false);
    const step = async (changes: number) => {
      for (let i = 0; i < changes; i++) index.noteReplica(`${i}`);
      const next = await index.step(signal);
      return { next, waiting: index.status().waiting, states: lastBatch().states };
    };
    expect(await step(0)).toEqual({ next: "idle", waiting: 0, states: STATES });
    expect(await step(4_000)).toEqual({ next: "busy", waiting: 2_000, states: undefined });
    database.write.mockResolvedValueOnce({ batch: 9, writesFiles: false });
    expect(await step(0)).toEqual({ next: "busy", waiting: 0, states: undefined });
    expect(await step(2_000)).toEqual({ next: "busy", waiting: 0, states: STATES });
    expect(database.compare).toHaveBeenCalledTimes(1);
    expect(database.nodes).not.toHaveBeenCalled();
  });
});

test("a database that is silent for 30 seconds is disconnected", async () => {
  const clock = new ManualClock();
  const close = slow();
  jest.spyOn(Thread.prototype, "ask").mockImplementation(() => clock.sleep(1e6));
  jest.spyOn(Thread.prototype, "close").mockImplementation(close);
  const thread = new IndexThread({ url: "" }, clock);
  const calling = whileBlocked(close, () => thread.call(signal, "nodes"));
  await Promise.all([expect(calling).rejects.toThrow("within 30 s"), clock.advance(30_000)]);
  await thread.close();
  expect(close).toHaveBeenCalledTimes(1);
});
