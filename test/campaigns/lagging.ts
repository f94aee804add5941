import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS } from "../support/sim/lagging/events.ts";
import { runLagging } from "../support/sim/lagging/run-lagging.ts";

/**
 * `npm run campaign lagging [-- --seeds 100] [--from 1] [--seed N]`: compares the S3 answers of a single node with those
 * of a cluster that has a slow peer, a learner or a returning node. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runLagging, expectedEvents: EVENTS });
