import { EVENTS, runBackup } from "../support/sim/backup/run-backup.ts";
import { runCampaign } from "../support/sim/campaign.ts";

/**
 * `npm run campaign backup [-- --seeds 100] [--from 1] [--seed N]`: judges the continuous backup through days of changes,
 * with two runners and faults of nodes and target. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runBackup, expectedEvents: EVENTS });
