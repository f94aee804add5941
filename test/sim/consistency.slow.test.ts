import { runScenario, type ScenarioName } from "../support/sim/consistency/scenarios.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

async function firstBreach(name: ScenarioName, seedsCount: number): Promise<string | undefined> {
  for (let seed = 1; seed <= seedsCount; seed++) {
    const [breach] = (await runScenario(name, seed)).oracle.breaches;
    if (breach !== undefined) return `seed ${seed}: ${breach}`;
  }
  return undefined;
}

test.each<ScenarioName>(["one-node", "plain", "conditions"])(
  "names are linearizable in the scenario %s",
  async (name) => {
    expect(await firstBreach(name, 2)).toBeUndefined();
  },
  180_000,
);

// These are the limits that docs/files.md names under "Guarantees". A scenario that passes moves to the test above.
test.each<ScenarioName>(["conditions-beside-plain", "cut-off", "conditions-without-gossip", "reads-during-changes"])(
  "the judge finds the wrong answers of the scenario %s",
  async (name) => {
    expect(await firstBreach(name, 30)).toContain("is not linearizable");
  },
  600_000,
);
