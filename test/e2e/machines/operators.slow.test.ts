import { whyNoMachines } from "../../support/machines/machine.ts";
import { runSeed } from "../../support/machines/run-seed.ts";

const reason = whyNoMachines();
if (reason) console.log(`operator actions: skipped, ${reason}`);

/** A lone server grows with the new machines first. Then all three retire, and a successor is lost. */
const SEED = 24;

(reason ? test.skip : test)(
  "one seed of operator actions causes no violation",
  async () => expect((await runSeed(SEED)).failure).toBeNull(),
  600_000,
);
