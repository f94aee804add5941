import { runScenario, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

/** The others have no fault, and each has a part of the operations of "everything". */
const WITH_FAULTS: ScenarioName[] = ["cut-off", "conditions-without-gossip", "everything"];

test.each(WITH_FAULTS)(
  "names are linearizable in the scenario %s",
  async (name) => {
    expect((await runScenario(name, 1)).oracle.breaches).toEqual([]);
  },
  180_000,
);
