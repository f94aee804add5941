import { CaskError } from "../../../../src/core/errors.ts";
import { answerEach } from "../../../../src/core/threads/thread.ts";
import { SqliteFile } from "../../../../src/model/metadata/store/sqlite-file.ts";
import type { TableQuestion, TableResult } from "../../../../src/model/metadata/store/writer/thread.ts";

jest.mock("../../../../src/core/threads/thread.ts", () => ({ answerEach: jest.fn() }));
jest.mock("node:worker_threads", () => ({
  ...jest.requireActual("node:worker_threads"),
  workerData: { budgetBytes: 2 ** 30, path: ":memory:", series: "own" },
}));

/** The program of the thread runs in this one. */
let ask: (question: TableQuestion) => TableResult[];
const write = (isSynced = true) => ask({ calls: [{ name: "end", args: ["a"], nowMs: 1, isCertain: true }], isSynced });

beforeAll(async () => {
  await import("../../../../src/model/metadata/store/writer/thread-entry.ts");
  ask = jest.mocked(answerEach).mock.lastCall![0] as typeof ask;
});
beforeEach(() => void ask("open"));
afterEach(() => jest.restoreAllMocks());

test.each([true, false])("the thread syncs a change if it is asked to: %s", (isSynced) => {
  const withoutSync = jest.spyOn(SqliteFile.prototype, "withoutSync");
  expect(write(isSynced)).toEqual([{ value: false }]);
  expect(withoutSync.mock.calls.length).toEqual(isSynced ? 0 : 1);
});

test.each([
  ["NO_SPACE", { errcode: 13, message: "why" }],
  ["STORAGE_FAILED", { errcode: 10, message: "why" }],
  ["CORRUPT", new CaskError("CORRUPT", "why")],
])("the thread reports %s", (code, error) => {
  jest.spyOn(SqliteFile.prototype, "get").mockImplementation(() => {
    throw error;
  });
  const errcode = "errcode" in error ? error.errcode : undefined;
  expect(write()).toEqual([{ error: { code, errcode, message: "why" } }]);
});

test("the thread closes its table", () => {
  expect([ask("close"), write()]).toMatchObject([[], [{ error: { message: expect.stringContaining("not open") } }]]);
});
