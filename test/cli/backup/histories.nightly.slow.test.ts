import { runHistory } from "../../support/backup/random-history.ts";

const LAST_SEED = Number(process.env["HISTORY_SEEDS"] ?? 8);
/** Seed 1 runs in CI. */
const SEEDS = Array.from({ length: LAST_SEED - 1 }, (_, i) => i + 2);

test.each(SEEDS)("the last snapshot before each loss is restored a week later: seed %i", async (seed) => {
  const { ofDisks, ofFiles } = await runHistory(seed);
  expect(Math.min(ofDisks, ofFiles)).toBeGreaterThan(0);
});
