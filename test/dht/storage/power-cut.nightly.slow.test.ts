import { cutPower } from "../../support/storage/power-cut.ts";
import { random, TIERS, TIMEOUT_MS, withPowerToCut } from "../../support/storage/power-cut-setup.ts";

/** Without fsync, most cuts cause faults. */
const CUTS_WITH_DEFECT_MAX_COUNT = 8;

withPowerToCut.each(TIERS)(
  "power cuts reveal that fsync calls are missing (%s)",
  async (tiers) => {
    const faults: string[] = [];
    for (let cut = 0; cut < CUTS_WITH_DEFECT_MAX_COUNT && faults.length === 0; cut++) {
      faults.push(...(await cutPower(tiers, "without-fsync", random)).faults);
    }
    expect(faults).not.toEqual([]);
  },
  TIMEOUT_MS,
);
