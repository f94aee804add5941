import { runHistory } from "../../support/backup/random-history.ts";
import { IS_LONG_RUN } from "../../support/long-run.ts";

const SEEDS = Array.from({ length: Number(process.env["HISTORY_SEEDS"] ?? (IS_LONG_RUN ? 8 : 1)) }, (_, i) => i + 1);

test.each(SEEDS)("the last snapshot before each loss is restored a week later: seed %i", async (seed) => {
  const { ofDisks, ofFiles } = await runHistory(seed);
  expect(Math.min(ofDisks, ofFiles)).toBeGreaterThan(0);
});
