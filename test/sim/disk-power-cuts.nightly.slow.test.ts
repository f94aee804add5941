import { crashAtRandomCalls, filesOnly } from "../support/sim/crashes.ts";
import { seedsUpTo } from "../support/sim/cut-seeds.ts";
import { testCutsInFiles, testCutsInPooledUploads } from "../support/sim/cuts-in-files.ts";
import { withoutSyncs } from "../support/sim/left-out-syncs.ts";

describe("power cuts at random calls", () => {
  testCutsInFiles(seedsUpTo(400));
  testCutsInPooledUploads(seedsUpTo(150));

  test.each([
    ["syncs of files", (what: string) => what === "file", /is partial/],
    ["syncs of folders", (what: string) => what === "folder", /is lost|and exists/],
    ["all syncs", () => true, /is partial|is lost|and exists/],
  ] as const)("reveal within 50 seeds that %s are missing", async (_, isLeftOut, expected) => {
    for (let seed = 1; seed <= 50; seed++) {
      const { faults } = await crashAtRandomCalls(seed, filesOnly(withoutSyncs(isLeftOut)));
      if (faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  });

  test("have the same result for the same seed", async () => {
    expect(await crashAtRandomCalls(17)).toEqual(await crashAtRandomCalls(17));
  });
});
