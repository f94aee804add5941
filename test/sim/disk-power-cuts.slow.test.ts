import { seedsUpTo } from "../support/sim/cut-seeds.ts";
import { testCutsInFiles, testCutsInPooledUploads } from "../support/sim/cuts-in-files.ts";

describe("power cuts at random calls", () => {
  testCutsInFiles(seedsUpTo(150));

  testCutsInPooledUploads(seedsUpTo(60));
});
