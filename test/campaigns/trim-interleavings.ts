import { runCampaign } from "../support/sim/campaign.ts";
import { runInterleaving } from "../support/trim-interleavings.ts";

/**
 * `npm run campaign trim-interleavings [-- --seeds 100000] [--from 1]`: lets four nodes with different views trim one
 * blob, in a random order of events for each seed.
 */

await runCampaign({
  seedsCount: 100_000,
  async runSeed(seed) {
    const max = 1 + (seed % 3);
    const { fewest, deletes } = await runInterleaving(seed, max);
    const events = new Map([
      ["deleted replicas", deletes],
      [`runs with a maximum of ${max} and at least ${fewest} replicas at any time`, 1],
    ]);
    const problem = fewest < max ? `${fewest} replicas were left, ${max} are required` : null;
    return { problem, log: [], events };
  },
});
