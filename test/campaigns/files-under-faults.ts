import { parseArgs } from "node:util";
import { SystemRandom } from "../../src/core/random.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { changeFilesUnderFaults } from "../support/processes/files-under-faults.ts";

/**
 * `npm run campaign files-under-faults [-- --seconds=600 --seed=N]`: changes named files on three nodes,
 * while nodes are killed, frozen, and restored from old copies of their disks.
 */
const { values } = parseArgs({ options: { seconds: { type: "string", default: "600" }, seed: { type: "string" } } });
const seed = Number(values.seed ?? Math.floor(new SystemRandom().next() * 2 ** 32));
const result = await changeFilesUnderFaults(Number(values.seconds), new SeededRandom(seed), (line) =>
  console.log(line),
);
for (const line of result.wrong.slice(0, 20)) console.log(`WRONG ${line}`);
const faults = [...result.faults].map(([what, count]) => `${count} ${what}`).join(", ");
console.log(
  `files-under-faults (seed ${seed}): ${result.acknowledged} changes acknowledged, ${result.unacknowledged} not; ` +
    `nodes: ${faults}; ${result.reads} files read afterwards, ${result.wrong.length} wrong`,
);
process.exit(result.wrong.length > 0 ? 1 : 0);
