import { parseArgs } from "node:util";
import { keyOf } from "../support/sim/names/encryption.ts";
import { runNames } from "../support/sim/names/run-names.ts";
import { settingsOf } from "../support/sim/run-seed.ts";

/**
 * `npm run campaign encryption [-- --seeds 100] [--from 1]`: simulates encrypted files under faults, with two changes of
 * the key and a node that has a wrong one. A run of one seed prints its history.
 */

const { values } = parseArgs({
  options: { seeds: { type: "string", default: "100" }, from: { type: "string", default: "1" } },
});
const first = Number(values.from);
const count = Number(values.seeds);
let failed = 0;
let simulatedMs = 0;
for (let seed = first; seed < first + count; seed++) {
  const { oracle, history, time } = await runNames({
    seed,
    settings: { ...settingsOf(seed), encryptionKeys: [keyOf("first")] },
  });
  simulatedMs += time.nowMs;
  if (count === 1) console.log(history.join("\n"));
  if (oracle.breaches.length === 0) continue;
  failed++;
  console.log(`seed ${seed}: ${oracle.breaches[0]}`);
}
console.log(`${count} seeds, ${(simulatedMs / 3_600_000).toFixed(1)} simulated hours: ${failed} with a breach`);
process.exitCode = failed > 0 ? 1 : 0;
