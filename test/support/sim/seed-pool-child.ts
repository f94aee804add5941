/** A process of `SeedPool`. It receives seeds and returns their results. */
import { runSeed } from "./run-seed.ts";
import type { SeedRequest, SeedSummary } from "./seed-pool.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected

process.on("message", async ({ seed, keepsHistory }: SeedRequest) => {
  const { breaches, events, history } = await runSeed({ seed });
  process.send?.({ breaches, events, history: keepsHistory ? history : [] } satisfies SeedSummary);
});
