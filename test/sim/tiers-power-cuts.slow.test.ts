import { seedsUpTo } from "../support/sim/cut-seeds.ts";
import { testCutsInTiers } from "../support/sim/cuts-in-tiers.ts";

describe("power cuts at random calls", () => {
  testCutsInTiers(seedsUpTo(150));
});
