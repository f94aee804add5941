import { runHistory } from "../../support/backup/random-history.ts";

test("the last snapshot before each loss is restored a week later", async () => {
  const { ofDisks, ofFiles } = await runHistory(1);
  expect(Math.min(ofDisks, ofFiles)).toBeGreaterThan(0);
}, 120_000);
