import { runCampaign } from "../support/sim/campaign.ts";
import { keyOf } from "../support/sim/names/encryption.ts";
import { runNames } from "../support/sim/names/run-names.ts";
import { settingsOf } from "../support/sim/run-seed.ts";

/**
 * `npm run campaign encryption [-- --seeds 100] [--from 1] [--seed N]`: simulates encrypted objects under faults, with two
 * changes of the key and a node that has a wrong one. `--seed N` prints one run.
 */

await runCampaign({
  async runSeed(seed) {
    const settings = { ...settingsOf(seed), encryptionKeys: [keyOf("first")] };
    const { oracle, history, time } = await runNames({ seed, settings });
    const events = new Map([["simulated minutes", Math.round(time.nowMs / 60_000)]]);
    return { problem: oracle.breaches[0] ?? null, log: history, events };
  },
});
