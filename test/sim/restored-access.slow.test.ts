import { runWidening } from "../support/sim/backup/recovery/run-widening.ts";

test.each([1, 2, 3])(
  "no restore without --rollback-access lets anybody do more to an existing object: seed %i",
  (seed) => runWidening(seed),
  120_000,
);
