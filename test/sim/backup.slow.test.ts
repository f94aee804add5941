import { runRecovery } from "../support/sim/backup/recovery/run-recovery.ts";
import { runBackup } from "../support/sim/backup/run-backup.ts";

// `npm run campaign backup` runs more, and requires all events.
test("the continuous backup equals a fresh snapshot and keeps its promise through days of faults", async () => {
  const { problem, events } = await runBackup(1);
  expect(problem).toBeNull();
  expect([...events.keys()]).toEqual(
    expect.arrayContaining(["overlapping rounds", "snapshot by a runner", "drives replaced", "total loss"]),
  );
}, 300_000);

// Seed 4 has three nodes. `npm run campaign backup-recovery` runs more.
test.each([1, 4])(
  "each restore after an attack keeps its three rules: seed %i",
  async (seed) => {
    expect((await runRecovery(seed)).problem).toBeNull();
  },
  120_000,
);
