import { type CutResult, cutPower } from "../../support/storage/power-cut.ts";
import { random, seed, TIERS, TIMEOUT_MS, withPowerToCut } from "../../support/storage/power-cut-setup.ts";

const CUTS_COUNT = 2;

withPowerToCut.each(TIERS)(
  "blobs that were acknowledged before a power cut are intact after it (%s)",
  async (tiers) => {
    const results: CutResult[] = [];
    for (let cut = 0; cut < CUTS_COUNT; cut++) results.push(await cutPower(tiers, undefined, random));
    const acknowledged = results.reduce((sum, result) => sum + result.acknowledged, 0);
    console.log(
      `power-cut (${tiers}, seed ${seed}): ${CUTS_COUNT} cuts, ${acknowledged} blobs acknowledged before them`,
    );
    expect(results.flatMap(({ faults }) => faults)).toEqual([]);
    expect(acknowledged).toBeGreaterThan(0);
  },
  TIMEOUT_MS,
);
