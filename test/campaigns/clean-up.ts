import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS, runCleanUp } from "../support/sim/clean-up/run-clean-up.ts";

/**
 * `npm run campaign clean-up [-- --seeds 100] [--from 1] [--seed N]`: judges clean-ups of blobs with wrong and stale
 * lists, beside clients, crashes, partitions and returning disks. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runCleanUp, expectedEvents: EVENTS });
