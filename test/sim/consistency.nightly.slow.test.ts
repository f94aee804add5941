import { runScenario, SCENARIOS, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

test.each(Object.keys(SCENARIOS) as ScenarioName[])(
  "names are linearizable in the scenario %s, with two seeds",
  async (name) => {
    for (const seed of [1, 2]) expect((await runScenario(name, seed)).oracle.breaches).toEqual([]);
  },
  180_000,
);
