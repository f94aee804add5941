import { SystemRandom } from "../../../src/core/random.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { nightly } from "../../support/long-run.ts";
import { whyNoLoopDisk } from "../../support/storage/loop-disk.ts";
import { type CutResult, cutPower } from "../../support/storage/power-cut.ts";

/**
 * `SEED=n npx jest test/dht/storage/power-cut` repeats the times of the cuts; `npm run campaign power-cut` makes
 * more of them.
 */
const seed = Number(process.env["SEED"] ?? Math.floor(new SystemRandom().next() * 2 ** 32));
const random = new SeededRandom(seed);
const TIERS = ["files", "segments"] as const;
const CUTS_COUNT = 2;
/** Without fsync, most cuts cause faults. */
const CUTS_WITH_DEFECT_MAX_COUNT = 8;
const TIMEOUT_MS = 60_000;

const reason = whyNoLoopDisk();
if (reason) console.log(`power-cut: skipped, ${reason}`);
const withPowerToCut = reason ? test.skip : test;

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

nightly(withPowerToCut).each(TIERS)(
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
