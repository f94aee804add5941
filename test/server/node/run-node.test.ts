import { CaskError, messageOf } from "../../../src/core/errors.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { spyLog } from "../../support/fakes/stub.ts";

const mockNode = { start: jest.fn(), stop: jest.fn(), renew: jest.fn() };
const mockConfig = { environment: jest.fn(), loadConfig: jest.fn(), setDiskThreads: jest.fn() };
const mockCreateNode = jest.fn();
const mockReadInThread = jest.fn();
const mockLog = spyLog();
const mockErrors = { CaskError, messageOf };
jest.mock("../../../src/server/node/node.ts", () => ({ createNode: mockCreateNode }));
jest.mock("../../../src/config/config.ts", () => mockConfig);
jest.mock("../../../src/core/threads/read-thread.ts", () => ({ readInThread: mockReadInThread }));
jest.mock("../../../src/config/node-folders.ts", () => ({ assertSafeFolders: () => undefined, foldersOf: () => [] }));
jest.mock("../../../src/core/log.ts", () => ({ createLogger: () => mockLog, LogRing: Object }));

const CONFIG = { CASK_MAX_PROCS: 7, CASK_STATE_DIR: "/state", CASK_ACCESS_KEYS: [] };

beforeEach(() => {
  jest.resetAllMocks();
  jest.doMock("../../../src/core/errors.ts", () => mockErrors); // each run has its own modules, but must know this class
  mockCreateNode.mockResolvedValue(mockNode);
  mockNode.start.mockResolvedValue({ port: 8080 });
  mockConfig.environment.mockReturnValue({});
  mockConfig.loadConfig.mockReturnValue({ config: CONFIG, warnings: ["a warning"] });
});
afterEach(() => jest.restoreAllMocks());

/** Runs the program of a node's process. */
async function run() {
  const on = jest.spyOn(process, "on").mockReturnThis();
  const exit = jest.spyOn(process, "exit").mockReturnValue(undefined as never);
  const print = jest.spyOn(console, "error").mockReturnValue();
  await jest.isolateModulesAsync(async () => void (await import("../../../src/server/node/run-node.ts")).runNode());
  await settle();
  const send = (signal: string) => {
    for (const [name, listener] of on.mock.calls) if (name === signal) (listener as () => void)();
    return settle();
  };
  return { send, exits: exit.mock.calls, printed: print.mock.calls };
}

test("a process prepares its threads, and logs the warnings about its settings", async () => {
  await run();
  expect([mockConfig.setDiskThreads, mockReadInThread, mockLog.warn].map(({ mock }) => mock.calls)).toEqual([
    [[CONFIG, 0]],
    [[]],
    [[{}, "a warning"]],
  ]);
});

test("signals stop the node once, and the process exits after that", async () => {
  const stopped = Promise.withResolvers<void>();
  mockNode.stop.mockReturnValue(stopped.promise);
  const { send, exits } = await run();
  for (const signal of ["SIGTERM", "SIGINT"]) await send(signal);
  expect(mockNode.stop.mock.calls).toEqual([[]]);
  expect(exits).toEqual([]);
  expect(mockLog.info).toHaveBeenLastCalledWith({}, "SIGINT: waiting for active requests");
  stopped.resolve();
  await settle();
  expect(exits).toEqual([[0]]);
});

test.each([
  [{}, undefined],
  [{ CASK_CLUSTER_SECRET_FILE: "secret" }, CONFIG],
])("SIGHUP reads the settings again only if some are in files: %j", async (env, config) => {
  mockConfig.environment.mockReturnValue(env);
  await (await run()).send("SIGHUP");
  expect(mockNode.renew.mock.calls.map(([read]) => read?.())).toEqual([config]);
});

test("a node that is refused logs why, and exits with 3", async () => {
  const { exits } = await run();
  mockCreateNode.mock.lastCall[0].onFatal(new CaskError("UUID_IN_USE", "why"));
  await settle();
  expect(mockLog.fatal.mock.calls).toEqual([[{}, "why"]]);
  expect(exits).toEqual([[3]]);
});

test("invalid settings are printed, and the exit code is 2", async () => {
  mockConfig.loadConfig.mockImplementation(() => {
    throw new CaskError("BAD_CONFIG", "why");
  });
  const { printed, exits } = await run();
  expect(printed[0]).toEqual(["why"]);
  expect(exits[0]).toEqual([2]);
});

test.each([
  [new CaskError("ROOT_IN_USE", "why"), /^cask cannot start: why$/],
  [new Error("a bug"), /^cask cannot start: Error: a bug\n +at /],
])("a start that fails exits with 1, and only a defect has a stack trace: %s", async (error, text) => {
  mockNode.start.mockRejectedValue(error);
  expect(await run()).toMatchObject({ printed: [[expect.stringMatching(text)]], exits: [[1]] });
});
