import { EXPECTED_EVENTS, runAccess } from "../support/sim/access/run-access.ts";
import { countEvents, runCampaign } from "../support/sim/campaign.ts";

/**
 * `npm run campaign access [-- --seeds 1000] [--from 1] [--seed N]`: checks that nobody reads or deletes what was never
 * granted to them, under new disks, old copies, restores, rollbacks and reused names. `--seed N` prints one run.
 */

await runCampaign({
  seedsCount: 1_000,
  expectedEvents: EXPECTED_EVENTS,
  async runSeed(seed) {
    const { problem, log, events } = await runAccess(seed);
    return { problem, log, events: countEvents(events) };
  },
});
