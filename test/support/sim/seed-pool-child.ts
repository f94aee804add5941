/** A process of `SeedPool`. It receives seeds and returns their results. */
import { flushCompileCache } from "node:module";
import { runSeed } from "./run-seed.ts";
import type { SeedRequest, SeedSummary } from "./seed-pool.ts";

Error.stackTraceLimit = 0; // thousands of errors are expected
flushCompileCache(); // Node.js would do so at the exit, but the pool kills this process

process.on("message", async ({ keepsHistory, ...options }: SeedRequest) => {
  const { breaches, events, history } = await runSeed(options);
  process.send?.({ breaches, events, history: keepsHistory ? history : [] } satisfies SeedSummary);
});
