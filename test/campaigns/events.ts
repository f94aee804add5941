import { runCampaign } from "../support/sim/campaign.ts";
import { runEvents } from "../support/sim/events/run-events.ts";

/**
 * `npm run campaign events [-- --seeds 2000] [--from 1] [--seed N]`: checks that no event is lost or invented, under
 * crashes, divided networks, lost disks, failing targets and changed rules. `--seed N` prints one run.
 */

await runCampaign({
  seedsCount: 2_000,
  async runSeed(seed) {
    const { problem, log, changesCount, eventsCount } = await runEvents(seed);
    const events = new Map([
      ["acknowledged changes", changesCount],
      ["events", eventsCount],
    ]);
    return { problem, log, events };
  },
});
