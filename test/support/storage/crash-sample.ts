import { SystemRandom } from "../../../src/core/random.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { allPoints, type Point, tryPoint, whyNoSweep } from "./crash-sweep.ts";

/**
 * `SEED=n npx jest test/dht/storage/crash-sweep` replays a run; `npm run campaign crash-sweep` tries every
 * point.
 */
const seed = Number(process.env["SEED"] ?? Math.floor(new SystemRandom().next() * 2 ** 32));
const TIERS = ["files", "segments"] as const;
const AT_ONCE_COUNT = 2;
const KINDS: ReadonlyArray<Point["how"]> = ["signal=KILL", "error=EIO", "error=ENOSPC"];
/**
 * Points while the data folder is opened are chosen less often by this factor, because there are
 * 256 of each.
 */
const OPENING_RARER = 10;

const reason = whyNoSweep();
if (reason) console.log(`crash-sweep: skipped, ${reason}`);

export function testCrashPoints(pointCount: number): void {
  (reason ? test.skip : test)(
    "a store that is killed at any system call, or in which any call fails, keeps acknowledged blobs and has no partial ones",
    async () => {
      const points = await sample();
      const queue = points.slice(0, pointCount).values();
      const faults: string[] = [];
      let reached = 0;
      const lanes = Array.from({ length: AT_ONCE_COUNT }, async () => {
        for (const point of queue) {
          const result = await tryPoint(point);
          if (result.reached) reached++;
          faults.push(
            ...result.faults.map((fault) => `${point.tiers}, ${point.how} at ${point.call} ${point.when}: ${fault}`),
          );
        }
      });
      await Promise.all(lanes);
      console.log(`crash-sweep (seed ${seed}): tried ${pointCount} of ${points.length} points, ${reached} reached`);
      expect(faults).toEqual([]);
      expect(reached).toBeGreaterThan(pointCount * 0.9);
    },
    240_000,
  );
}

/** Returns all points in the order in which they are tried. */
async function sample(): Promise<Point[]> {
  const random = new SeededRandom(seed);
  const points: Point[] = [];
  for (const how of KINDS) for (const tiers of TIERS) points.push(...(await allPoints(how, tiers)));
  const ranked = points.map((point) => ({ point, rank: random.next() * (point.isWork ? 1 : OPENING_RARER) }));
  return ranked.sort((a, b) => a.rank - b.rank).map(({ point }) => point);
}
