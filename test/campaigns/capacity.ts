import { runCampaign } from "../support/sim/campaign.ts";
import { EVENTS } from "../support/sim/capacity/events.ts";
import { runCapacity } from "../support/sim/capacity/run-capacity.ts";

/**
 * `npm run campaign capacity [-- --seeds 100] [--from 1] [--seed N]`: judges nearly full clusters through weeks of churn,
 * long absences, new drives and kills. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runCapacity, expectedEvents: EVENTS });
