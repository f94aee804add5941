/**
 * `npm run campaign defaults [-- --only WAY] [--nodes 3,4,5] [--built CHECKOUT] [--from CHECKOUT]`: checks with real
 * processes that each way to start returns the last acknowledged write or an error, through S3, `/files/`, the client
 * library and the CLI. `--built` judges another build. `--from` upgrades clusters of that build under traffic instead.
 */
import { parseArgs } from "node:util";
import { judgeSplits, judgeUpgrade } from "../support/defaults/judge.ts";
import { WAYS, type Way } from "../support/defaults/sites.ts";
import { exitOnInterrupt } from "../support/machines/fleet.ts";

const TEXT = { type: "string" } as const;
const { values } = parseArgs({
  options: { only: TEXT, nodes: { ...TEXT, default: "3,4,5" }, built: { ...TEXT, default: "." }, from: TEXT },
});
const ways = (Object.keys(WAYS) as Way[]).filter((way) => values.only === undefined || way === values.only);
if (ways.length === 0) throw new Error(`--only: expected one of ${Object.keys(WAYS).join(", ")}`);

exitOnInterrupt();
for (const way of ways) {
  for (const count of values.nodes.split(",").map(Number)) {
    const options = { count, built: values.from ?? values.built, settings: {} };
    // At least two members stay, because no way to start acknowledges a write with fewer.
    const missingCounts = Array.from({ length: count - 2 }, (_, i) => i + 1);
    const { contradictions, acknowledgedCount, answeredReadCount, errors } = values.from
      ? await judgeUpgrade(way, options)
      : await judgeSplits(way, options, missingCounts);
    const counts = `${acknowledgedCount} acknowledged writes, ${answeredReadCount} reads, ${errors.length} errors`;
    console.log(`${way}, ${count} nodes: ${contradictions.length === 0 ? "ok" : "FAILED"}, ${counts}`);
    for (const operations of contradictions) console.log(`  ${operations.at(-1)}, after ${operations.at(-2)}`);
    if (contradictions.length > 0) process.exitCode = 1;
  }
}
