import { IS_LONG_RUN } from "../../support/long-run.ts";
import { type CrashResult, crashAtRandomCalls } from "../../support/sim/crashes.ts";
import { withoutSyncs } from "../../support/sim/left-out-syncs.ts";
import { CrashedS3, type S3CrashOptions } from "../../support/sim/s3-crashes.ts";

/**
 * `SIM_SEED=n npx jest test/dht/storage/s3-crashes` replays one, except for the order of responses;
 * `S3_CRASH_SEEDS=500` runs longer.
 */
const only = process.env["SIM_SEED"];
const SEEDS_COUNT = Number(process.env["S3_CRASH_SEEDS"] ?? (IS_LONG_RUN ? 25 : 8));

async function crash(seed: number, options: S3CrashOptions = {}): Promise<CrashResult> {
  const storage = await CrashedS3.start(options);
  try {
    return await crashAtRandomCalls(seed, storage);
  } catch (fault) {
    return { faults: [`seed ${seed}: ${fault}`], acknowledged: 0, endedIn: [] };
  } finally {
    await storage.stop();
  }
}

test(
  "a node that is killed before or after any request keeps acknowledged blobs, restores no removed ones, and leaves nothing partial",
  async () => {
    const faults: string[] = [];
    const endedIn = new Map<string, number>();
    let acknowledged = 0;
    let seeds = 0;
    for (let seed = Number(only ?? 1); seeds < SEEDS_COUNT; seed++) {
      const result = await crash(seed);
      seeds++;
      faults.push(...result.faults);
      for (const step of result.endedIn) endedIn.set(step, (endedIn.get(step) ?? 0) + 1);
      acknowledged += result.acknowledged;
      if (only !== undefined) break;
    }
    const steps = [...endedIn].sort().map(([step, count]) => `${step} ${count}`);
    console.log(
      `${seeds} seeds with two kills each, ${acknowledged} puts acknowledged, killed in: ` + `${steps.join(", ")}`,
    );
    expect(faults).toEqual([]);
  },
  SEEDS_COUNT * 10_000,
);

test.each([
  ["the wait for late deletes", { settleMs: 0, steps: ["before DELETE blob"] }, /is lost|is missing/],
  [
    "syncs of folders",
    { through: withoutSyncs((what) => what === "folder"), steps: ["rename s3-claim.json.new", "after PUT owner"] },
    /does not open/,
  ],
] as const)(
  "reveals within 60 seeds that %s are missing",
  async (_, options, expected) => {
    for (let seed = 1; seed <= 60; seed++) {
      if ((await crash(seed, options)).faults.some((fault) => expected.test(fault))) return;
    }
    throw new Error("not found");
  },
  120_000,
);
