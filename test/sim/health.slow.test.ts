import { EVENTS } from "../support/sim/health/events.ts";
import { runHealth } from "../support/sim/health/run-health.ts";

// `npm run campaign health` runs more.
test("what cask says about replicas and about stopping a machine is true in five seeds", async () => {
  const happened: string[] = [];
  for (let seed = 1; seed <= 5; seed++) {
    const { problem, events } = await runHealth(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    happened.push(...events.keys());
  }
  expect(EVENTS.filter((event) => !happened.includes(event))).toEqual([]);
}, 240_000);
