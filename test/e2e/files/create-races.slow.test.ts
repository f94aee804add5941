import { IS_LONG_RUN } from "../../support/long-run.ts";
import { raceToCreate } from "../../support/processes/create-races.ts";

test("of 20 clients that create one file through three nodes, one wins each time", async () => {
  const rounds = IS_LONG_RUN ? 100 : 30;
  expect(await raceToCreate(rounds)).toEqual({ rounds, double: 0, none: 0, wrong: 0 });
}, 120_000);
