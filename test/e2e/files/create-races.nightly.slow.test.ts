import { raceToCreate } from "../../support/processes/create-races.ts";

test("of 20 clients that create one file through three nodes, one wins each time", async () => {
  const rounds = 100;
  expect(await raceToCreate(rounds)).toEqual({ rounds, double: 0, none: 0, wrong: 0 });
}, 120_000);
