import { Thread } from "../../src/core/threads/thread.ts";
import { isoTime, SqlIndex } from "../../src/sql-index/sql-index.ts";
import type { Batch } from "../../src/sql-index/tables.ts";
import { IndexTables } from "../../src/sql-index/tables.ts";
import { IndexThread } from "../../src/sql-index/thread.ts";
import { Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { stub } from "../support/fakes/stub.ts";

const { signal } = new AbortController();
afterEach(() => jest.restoreAllMocks());

test("each statement of a transaction waits for the one before, as a remote database needs it", async () => {
  const steps = new Steps();
  const query = (sql: string) => steps.take(sql.split(" ")[0]!, [], [{ files_by: "a", batch: "7", key: "k" }]);
  expect(await steps.of(() => IndexTables.open(stub({ beginAlone: "BEGIN", run: query, query })))).toBe(
    "BEGIN CREATE SELECT DROP DELETE COMMIT",
  );
  const tables = steps.result as IndexTables;
  const write = (changes: object, states?: []) =>
    steps.of(() => tables.write(stub({ node: { node: "a" }, states, replicas: changes, files: changes })));
  expect(await write({ rows: [], gone: [] })).toBe("BEGIN INSERT UPDATE SELECT COMMIT");
  expect(await write({ rows: [["k"]], gone: ["l"] }, [])).toBe(
    `BEGIN INSERT UPDATE SELECT ${"DELETE INSERT ".repeat(3)}COMMIT`,
  );
  expect(steps.result).toEqual({ batch: 7, writesFiles: true });
  expect(await steps.of(() => tables.removeNode("b", ""))).toBe("SELECT BEGIN DELETE COMMIT");
  expect(await steps.answer("SELECT", []).of(() => tables.removeNode("b", "k"))).toBe(
    "SELECT BEGIN DELETE DELETE COMMIT",
  );
});

test("the index yields to clients, writes twice a minute when idle, and keeps changes that failed", async () => {
  const [steps, clock] = [new Steps(), new ManualClock()];
  let batch = 0;
  steps
    .answer("write", () => ({ batch: ++batch, writesFiles: true }))
    .answer("nodes", ["a", "b"], [])
    .answer("removeNode", "k", null);
  jest
    .spyOn(IndexThread.prototype, "call")
    .mockImplementation((_signal, name, ...args) => stub(steps.take(name, args, [])));
  const source = { isReady: () => true, list: () => [], rows: async (id: string) => (id === "k" ? [[id]] : []) };
  const index = new SqlIndex(
    stub({
      clock,
      replicas: source,
      files: source,
      self: () => ({ node: "a" }),
      states: () => [],
      isRemoved: (node: string) => node === "b",
      ...steps.slow({ yieldTo: null }),
    }),
  );
  const stepAfter = (ms: number) => clock.advance(ms).then(() => steps.of(() => index.step(signal)));
  expect([await stepAfter(0), steps.result]).toEqual([
    "yieldTo compare write nodes removeNode yieldTo removeNode yieldTo",
    "busy",
  ]);
  expect(steps.args["write"]).toMatchObject([{ silentSince: isoTime(clock.wallMs() - 90_000) }]);
  expect([await stepAfter(29_999), steps.result, await stepAfter(1)]).toEqual([
    "yieldTo compare",
    "idle",
    "write nodes",
  ]);
  index.noteReplica("k");
  index.noteFile("v");
  steps.answer("write", systemError("EIO"), { batch: 1, writesFiles: true });
  expect([await stepAfter(0), index.status().waiting]).toEqual(["write !EIO", 2]);
  expect([await stepAfter(0), await stepAfter(0)]).toEqual(["write", "yieldTo compare yieldTo compare"]);
});

test("a database that is silent for 30 seconds is disconnected", async () => {
  const [steps, clock] = [new Steps(), new ManualClock()];
  jest.spyOn(Thread.prototype, "ask").mockImplementation(() => clock.sleep(1e6));
  jest.spyOn(Thread.prototype, "close").mockImplementation(() => stub(steps.take("close", [])));
  const thread = new IndexThread("", clock);
  const calling = steps.of(() => thread.call(signal, "nodes"));
  await clock.advance(30_000);
  expect(await calling).toMatch(/^close !.* within 30 s$/);
  expect(await steps.of(() => thread.close())).toBe("");
});

test("writes 2,000 changes at a time before it compares, and the states only if the database may lack them", async () => {
  const steps = new Steps().answer("write", ...[1, 2, 9, 10].map((batch) => ({ batch, writesFiles: false })));
  jest
    .spyOn(IndexThread.prototype, "call")
    .mockImplementation((_signal, name, ...args) => stub(steps.take(name, args, [])));
  const source = { isReady: () => true, list: () => [], rows: async () => [] };
  const states = [{ node: "a", state: "alive" }];
  const index = new SqlIndex(
    stub({
      clock: new ManualClock(),
      replicas: source,
      files: source,
      self: () => ({}),
      states: () => states,
      yieldTo: jest.fn(),
    }),
  );
  const step = async (changes: number) => {
    for (let i = 0; i < changes; i++) index.noteReplica(`${i}`);
    return [
      await steps.of(() => index.step(signal)),
      steps.result,
      index.status().waiting,
      (steps.args["write"]![0] as Batch).states,
    ];
  };
  expect(await step(0)).toEqual(["compare write", "idle", 0, states]);
  expect(await step(4_000)).toEqual(["write", "busy", 2_000, undefined]);
  expect(await step(0)).toEqual(["write", "busy", 0, undefined]);
  expect(await step(2_000)).toEqual(["write", "busy", 0, states]);
});
