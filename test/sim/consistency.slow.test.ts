import { firstOrAll, IS_LONG_RUN } from "../support/long-run.ts";
import { runScenario, SCENARIOS, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

/** The others have no fault, and each has a part of the operations of "everything". */
const WITH_FAULTS: ScenarioName[] = ["cut-off", "conditions-without-gossip", "everything"];

test.each(IS_LONG_RUN ? (Object.keys(SCENARIOS) as ScenarioName[]) : WITH_FAULTS)(
  "names are linearizable in the scenario %s",
  async (name) => {
    for (const seed of firstOrAll(1, [1, 2])) expect((await runScenario(name, seed)).oracle.breaches).toEqual([]);
  },
  180_000,
);
