import { runRecovery } from "../support/sim/backup/recovery/run-recovery.ts";

test.each([2, 3, 5, 6])(
  "each restore after an attack keeps its three rules: seed %i",
  async (seed) => {
    expect((await runRecovery(seed)).problem).toBeNull();
  },
  120_000,
);
