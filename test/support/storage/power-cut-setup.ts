import { SystemRandom } from "../../../src/core/random.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { whyNoLoopDisk } from "./loop-disk.ts";

/**
 * `SEED=n npx jest test/dht/storage/power-cut` repeats the times of the cuts; `npm run campaign power-cut` makes
 * more of them.
 */
export const seed = Number(process.env["SEED"] ?? Math.floor(new SystemRandom().next() * 2 ** 32));
export const random = new SeededRandom(seed);
export const TIERS = ["files", "segments"] as const;
export const TIMEOUT_MS = 60_000;

const reason = whyNoLoopDisk();
if (reason) console.log(`power-cut: skipped, ${reason}`);
export const withPowerToCut = reason ? test.skip : test;
