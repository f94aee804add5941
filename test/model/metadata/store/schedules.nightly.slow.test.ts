import { type Mistake, randomSchedule } from "../../../support/metadata/schedules.ts";

test("metadata stores converge after further random schedules", () => {
  for (let seed = 61; seed <= 300; seed++) expect(randomSchedule(seed)).toBeNull();
});

test.each<[Mistake]>([["keep series"], ["purge early"], ["ignore purges"], ["apply in parts"]])(
  "finds the mistake: %s",
  (mistake) => {
    const seeds = Array.from({ length: 500 }, (_, i) => i + 1);
    expect(seeds.some((seed) => randomSchedule(seed, mistake) !== null)).toBe(true);
  },
);
