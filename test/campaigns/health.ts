import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS } from "../support/sim/health/events.ts";
import { runHealth } from "../support/sim/health/run-health.ts";

/**
 * `npm run campaign health [-- --seeds 100] [--from 1] [--seed N]`: compares what cask says about its health with the
 * disks, and stops machines on its word. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runHealth, expectedEvents: EVENTS });
