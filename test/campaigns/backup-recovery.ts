import { EVENTS, runRecovery } from "../support/sim/backup/recovery/run-recovery.ts";
import { runCampaign } from "../support/sim/campaign.ts";

/**
 * `npm run campaign backup-recovery [-- --seeds 100] [--from 1] [--seed N]`: judges restores that are interrupted and repeated,
 * after an intruder has changed rights and the cluster has lost its disks or its metadata. `--seed N` prints one run.
 */

await runCampaign({ runSeed: runRecovery, expectedEvents: EVENTS });
