import { IS_LONG_RUN, nightly } from "../../../support/long-run.ts";
import { type Mistake, randomSchedule } from "../../../support/metadata/schedules.ts";

test("metadata stores converge after random orders of changes, lost messages, purges and restored disks", () => {
  // Continues after the seeds of first-schedules.slow.test.ts.
  for (let seed = 41; seed <= (IS_LONG_RUN ? 300 : 60); seed++) expect(randomSchedule(seed)).toBeNull();
});

nightly(test).each<[Mistake]>([["keep series"], ["purge early"], ["ignore purges"], ["apply in parts"]])(
  "finds the mistake: %s",
  (mistake) => {
    const seeds = Array.from({ length: 500 }, (_, i) => i + 1);
    expect(seeds.some((seed) => randomSchedule(seed, mistake) !== null)).toBe(true);
  },
);
