import { nightly } from "../support/long-run.ts";
import { operationsWithoutEffect } from "../support/sim/races/effects.ts";
import { runRaces } from "../support/sim/races/run-races.ts";

const TIMEOUT_MS = 240_000;

/** Pairs in which one operation derives its write from something that the other changes. */
const CLOSE_RACES = [
  { pair: "CopyObject:onto-itself+PutObject,CopyObject:onto-itself+DeleteObject", state: "unversioned/public/private" },
  {
    pair: "PutObjectAcl:private+PutObject,PutObjectAcl:private+CompleteMultipartUpload",
    state: "versioned/public/plain",
  },
  { pair: "CopyObject:version+DeleteObject:version", state: "versioned/public/private" },
  { pair: "DeleteBucket+PutObject", state: "empty/deny" },
  { pair: "http:add-key+http:add-key", state: "policy" },
];

test.each(CLOSE_RACES)(
  "overlapping $pair ends as one of the serial orders",
  async (selection) => {
    const { problem, events } = await runRaces(1, { ...selection, racesCount: 6 });
    expect(problem).toBeNull();
    expect(events.get("overlap on cluster")).toBeGreaterThan(0);
  },
  TIMEOUT_MS,
);

// `npm run campaign races` runs all pairs.
nightly(test)(
  "each pair of a sample ends as one of the serial orders",
  async () => {
    const { problem, events } = await runRaces(1);
    expect(problem).toBeNull();
    expect(events.get("serial orders differ")).toBeGreaterThan(0);
  },
  TIMEOUT_MS,
);

nightly(test)(
  "one seed of the judge for races gives the same history each time",
  async () => {
    const run = () => runRaces(2, { pair: "PostObject+CopyObject:onto-itself", racesCount: 2 });
    const first = await run();
    const second = await run();
    expect(second.log).toEqual(first.log);
  },
  TIMEOUT_MS,
);

nightly(test)(
  "the judge for races sees the effect of each operation, except of those that repeat what is there",
  async () => {
    expect(await operationsWithoutEffect()).toEqual([
      "CompleteMultipartUpload:repeated",
      "PutBucketNotificationConfiguration",
    ]);
  },
  TIMEOUT_MS,
);
