import { type CrashResult, crashAtRandomCalls } from "../sim/crashes.ts";
import { CrashedS3, type S3CrashOptions } from "../sim/s3-crashes.ts";

/** `SIM_SEED=n npx jest s3-crashes.slow` replays one seed, except for the order of responses. */
const only = process.env["SIM_SEED"];

export async function crash(seed: number, options: S3CrashOptions = {}): Promise<CrashResult> {
  const storage = await CrashedS3.start(options);
  try {
    return await crashAtRandomCalls(seed, storage);
  } catch (fault) {
    return { faults: [`seed ${seed}: ${fault}`], acknowledged: 0, endedIn: [] };
  } finally {
    await storage.stop();
  }
}

export function testKillsOnS3(seedCount: number): void {
  test(
    "a node that is killed before or after any request keeps acknowledged blobs, restores no removed ones, and leaves nothing partial",
    async () => {
      const faults: string[] = [];
      const endedIn = new Map<string, number>();
      let acknowledged = 0;
      let seeds = 0;
      for (let seed = Number(only ?? 1); seeds < seedCount; seed++) {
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
    seedCount * 10_000,
  );
}
