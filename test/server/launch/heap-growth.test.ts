import { setFlagsFromString } from "node:v8";
import { memorySizes, setBudget } from "../../../src/core/memory/budget.ts";
import { smallHeapFlags } from "../../../src/server/launch/run-server.ts";
import { giveWayToIndex } from "../../../src/server/node/memory.ts";

jest.mock("node:v8", () => ({ ...jest.requireActual("node:v8"), setFlagsFromString: jest.fn() }));
afterEach(() => jest.restoreAllMocks());

test("a serving node under the supervisor lowers its heap growth as its index grows", () => {
  setBudget(512 * 2 ** 20);
  const atStart = memorySizes();
  jest.replaceProperty(process, "execArgv", smallHeapFlags(true, atStart));

  giveWayToIndex(2_000_000, undefined);

  const { heapGrowthPercent } = memorySizes();
  expect(heapGrowthPercent).toBeLessThan(atStart.heapGrowthPercent);
  expect(setFlagsFromString).toHaveBeenCalledWith(`--heap-growing-percent=${heapGrowthPercent}`);
});
