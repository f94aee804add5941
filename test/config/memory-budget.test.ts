import { loadConfig } from "../../src/config/config.ts";
import { borrowableFractionOf, budgetOf, logBudget, memorySettingFor } from "../../src/config/memory-setting.ts";
import { MIB } from "../../src/core/limits.ts";
import { affordableServingCount, nodeBudgets, PROGRAM_BYTES, sizesFor } from "../../src/core/memory/budget.ts";
import { BUSY_CHECK_MS, limitBufferGarbage } from "../../src/core/memory/buffer-garbage.ts";
import { budgetCheck } from "../../src/server/node/memory.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { spyLog } from "../support/fakes/stub.ts";

test("the log names the budget and its source", () => {
  const log = spyLog();
  logBudget(loadConfig({ CASK_MEMORY: "300MiB" }).config, log);
  expect(log.info).toHaveBeenCalledWith({ budgetBytes: 300 * MIB }, expect.stringMatching(/is 300.*from CASK_MEMORY$/));
});

test("nodes borrow no memory beyond CASK_MEMORY", () => {
  expect(borrowableFractionOf(loadConfig({}).config, 3)).toBe(0.25);
  expect(borrowableFractionOf(loadConfig({ CASK_MEMORY: "1GiB" }).config, 3)).toBe(0);
});

test("no size shrinks when the budget grows, and the cache reaches 64 MiB at 1 GiB", () => {
  for (let bytes = MIB; bytes < 2_048 * MIB; bytes += 64 * MIB) {
    const larger = new Map(Object.entries(sizesFor(bytes + 64 * MIB)));
    const { isScarce: _noSize, ...sizes } = sizesFor(bytes);
    const shrunk = Object.entries(sizes).filter(([name, size]) => Number(larger.get(name)) < Number(size));
    expect(shrunk).toEqual([]);
  }
  expect(sizesFor(1_024 * MIB).blobCacheBytes).toBe(64 * MIB);
  expect(sizesFor(Number.POSITIVE_INFINITY).blobCacheBytes).toBe(64 * MIB);
});

test("the nodes of a machine fit its budget together, and those that serve clients get more", () => {
  const budgets = nodeBudgets(512 * MIB, { nodeCount: 4, servingCount: 1 });
  const totalBytes = budgets.reduce((sum, bytes) => sum + bytes - PROGRAM_BYTES, PROGRAM_BYTES);
  expect(totalBytes).toBeLessThan(512 * MIB);
  expect(budgets[0]).toBeGreaterThan(budgets[1]!);
});

test("a machine sets memory aside for the backup once, however many nodes it has", () => {
  const withBackup = (memory: string) => loadConfig({ CASK_MEMORY: memory, CASK_BACKUP: "/backup" }).config;
  const machine = withBackup("640MiB");
  expect(budgetOf(machine)).toBe(512 * MIB);
  expect(budgetOf(withBackup(memorySettingFor(150 * MIB, machine)))).toBe(150 * MIB);
});

test("a node warns once when its replicas outgrow the budget, and again after further growth", () => {
  const log = spyLog();
  const check = budgetCheck(log, { sizes: sizesFor(200 * MIB) });
  check(100_000);
  expect(log.warn).not.toHaveBeenCalled();
  check(2_000_000);
  check(2_000_001);
  expect(log.warn.mock.calls).toEqual([[expect.anything(), expect.stringContaining("CASK_MEMORY")]]);
  check(4_000_000);
  expect(log.warn).toHaveBeenCalledTimes(2);
});

test.each([
  { kind: "young", mib: 9, leftMib: 9, majorCount: 0 },
  { kind: "young", mib: 11, leftMib: 0, majorCount: 0 },
  { kind: "old", mib: 11, leftMib: 0, majorCount: 1 },
  { kind: "used", mib: 11, leftMib: 11, majorCount: 1 },
])(
  "$mib MiB of $kind buffers cause $majorCount full collections under a limit of 10",
  async ({ kind, mib, ...expected }) => {
    const clock = new ManualClock();
    const state = { leftMib: 0, majorCount: 0 };
    const collect = (type: string) => {
      if (type === "major") state.majorCount++;
      if (kind === "young" || (kind === "old" && type === "major")) state.leftMib = 0;
    };
    limitBufferGarbage({ bufferBytes: () => state.leftMib * MIB, collect }, 10 * MIB, clock);
    state.leftMib = mib;
    await clock.advance(100 * BUSY_CHECK_MS);
    expect(state).toEqual(expected);
  },
);

test.each([
  [{ CASK_MEMORY: "1GiB" }, 64 * MIB],
  [{ CASK_MEMORY: "600MiB" }, 32 * MIB],
  [{ CASK_MEMORY: "600MiB", CASK_CACHE_BYTES: "0" }, 0],
])("with %j, the cache has %i bytes", (env, bytes) => {
  expect(loadConfig(env).config.CASK_CACHE_BYTES).toBe(bytes);
});

test.each([
  { mib: 100, wanted: 8, count: 1 },
  { mib: 640, wanted: 8, count: 1 },
  { mib: 800, wanted: 8, count: 2 },
  { mib: 1_024, wanted: 8, count: 4 },
  { mib: 8_000, wanted: 2, count: 2 },
])("in $mib MiB, $count of four nodes serve clients if there are cores for $wanted", ({ mib, wanted, count }) => {
  expect(affordableServingCount(mib * MIB, { nodeCount: 4, servingCount: wanted })).toBe(count);
});

test.each([
  { mib: 200, replicas: 500_000, isOneOfSeveralDrives: false, warnings: 1 },
  { mib: 150, replicas: 0, isOneOfSeveralDrives: false, warnings: 1 },
  { mib: 150, replicas: 100_000, isOneOfSeveralDrives: true, warnings: 0 },
])("a node that serves all clients needs more: %j", ({ mib, replicas, isOneOfSeveralDrives, warnings }) => {
  const log = spyLog();
  budgetCheck(log, { sizes: sizesFor(mib * MIB), isOneOfSeveralDrives })(replicas);
  expect(log.warn).toHaveBeenCalledTimes(warnings);
});
