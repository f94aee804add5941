import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS } from "../support/sim/past/events.ts";
import { runPast } from "../support/sim/past/run-past.ts";

/**
 * `npm run campaign past [-- --seeds 300] [--from 1] [--seed N]`: compares `as_of`, rollbacks and locks with what
 * happened by the true time, under wrong clocks, new disks, old copies, purges and restores. `--seed N` prints one run.
 */

await runCampaign({
  seedsCount: 300,
  expectedEvents: EVENTS,
  async runSeed(seed) {
    const { problem, log, events } = await runPast(seed);
    return { problem, log, events: events.counts };
  },
});
