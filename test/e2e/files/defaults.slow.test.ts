/** `npm run campaign defaults` judges all ways to start, with three to five nodes. */
import { judgeSplits } from "../../support/defaults/judge.ts";

test("four nodes with the README's settings return the last acknowledged write or an error through every API", async () => {
  const verdict = await judgeSplits("the README's plain nodes", { count: 4, built: ".", settings: {} }, [1, 2]);
  expect(verdict.contradictions).toEqual([]);
}, 300_000);
