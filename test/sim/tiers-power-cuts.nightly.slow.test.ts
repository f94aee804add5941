import { crashAtRandomCalls } from "../support/sim/crashes.ts";
import { seedsUpTo } from "../support/sim/cut-seeds.ts";
import { testCutsInTiers, tiers } from "../support/sim/cuts-in-tiers.ts";
import { withoutSyncs } from "../support/sim/left-out-syncs.ts";

describe("power cuts at random calls", () => {
  testCutsInTiers(seedsUpTo(400));

  test.each([
    ["syncs of files", (what: string) => what === "file", /is partial|is lost|and exists/],
    ["syncs of folders", (what: string) => what === "folder", /is lost|and exists/],
  ] as const)("reveal within 50 seeds that %s are missing", async (_, isLeftOut, expected) => {
    for (let seed = 1; seed <= 50; seed++) {
      const { faults } = await crashAtRandomCalls(seed, tiers(withoutSyncs(isLeftOut)));
      if (faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  });
});
