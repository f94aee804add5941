import { ByteBudget } from "../../src/core/memory/byte-budget.ts";
import { simTiersConformance } from "../support/sim/tiers-conformance.ts";

simTiersConformance("small segments, simulated", { maxSegmentBytes: 100_000 });
simTiersConformance("segments and files, simulated, without memory for staged writes", {
  stageBudget: new ByteBudget(0),
});
