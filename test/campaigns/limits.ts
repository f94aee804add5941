/**
 * `npm run campaign limits [-- --only TEXT --clients 200 --built OTHER]`: sends the largest requests from many clients
 * to a server with 256 MiB, and measures what one more record costs. `--only floods` and `--only records` select one
 * half, and any other text the floods and records that have it in their name.
 */
import { parseArgs } from "node:util";
import { COSTLY_FLOODS, type Flood, floodsOfTables } from "../support/limits/floods.ts";
import { measureRecordCosts } from "../support/limits/record-costs.ts";
import { runFlood } from "../support/limits/run-flood.ts";
import { SmallServer } from "../support/limits/small-server.ts";

const { values } = parseArgs({
  options: { only: { type: "string" }, clients: { type: "string", default: "200" }, built: { type: "string" } },
});
const { only = "" } = values;
const violations: string[] = [];

// The floods of the tables share a server, so that each begins with what the others have left in its memory.
const groups = [...COSTLY_FLOODS.map((flood) => [flood]), floodsOfTables()];
for (const floods of groups.map((group) => group.filter(({ name }) => only === "floods" || name.includes(only)))) {
  if (floods.length > 0) await runOnOneServer(floods);
}
if (only !== "floods") {
  const kinds = only === "records" ? /./ : new RegExp(only);
  violations.push(...(await measureRecordCosts({ built: values.built ?? ".", only: kinds })));
}

async function runOnOneServer(floods: readonly Flood[]): Promise<void> {
  const server = new SmallServer(values.built);
  try {
    if (!server.group) console.log("no control group can be made, so only the heap and CASK_MEMORY limit the server");
    for (const flood of floods) {
      if (!server.machine.isRunning) await server.start();
      for (const result of await runFlood(server, flood, Number(values.clients))) {
        console.log([result.summary, ...result.violations].join("\n  VIOLATION "));
        violations.push(...result.violations);
      }
    }
  } finally {
    await server.remove();
  }
}

console.log(violations.length === 0 ? "limits: no violations" : `limits:\n${violations.join("\n")}`);
process.exitCode = violations.length === 0 ? 0 : 1;
