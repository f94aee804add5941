import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS, runHomes } from "../support/sim/homes/run-homes.ts";

/**
 * `npm run campaign homes [-- --seeds 100] [--from 1] [--seed N]`: looks for a false 404 in clusters of 10 to 100 nodes,
 * under partitions, growth, drains, full disks and the upgrade from 0.11. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runHomes, expectedEvents: EVENTS, allEventsSeedsCount: 30 });
