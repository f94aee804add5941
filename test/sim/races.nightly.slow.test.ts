import { operationsWithoutEffect } from "../support/sim/races/effects.ts";
import { runRaces } from "../support/sim/races/run-races.ts";

const TIMEOUT_MS = 240_000;

// `npm run campaign races` runs all pairs.
test(
  "each pair of a sample ends as one of the serial orders",
  async () => {
    const { problem, events } = await runRaces(1);
    expect(problem).toBeNull();
    expect(events.get("serial orders differ")).toBeGreaterThan(0);
  },
  TIMEOUT_MS,
);

test(
  "one seed of the judge for races gives the same history each time",
  async () => {
    const run = () => runRaces(2, { pair: "PostObject+CopyObject:onto-itself", racesCount: 2 });
    const first = await run();
    const second = await run();
    expect(second.log).toEqual(first.log);
  },
  TIMEOUT_MS,
);

test(
  "the judge for races sees the effect of each operation, except of those that repeat what is there",
  async () => {
    expect(await operationsWithoutEffect()).toEqual([
      "CompleteMultipartUpload:repeated",
      "PutBucketNotificationConfiguration",
    ]);
  },
  TIMEOUT_MS,
);
