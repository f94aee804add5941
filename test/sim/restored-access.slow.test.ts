import { runWidening } from "../support/sim/backup/recovery/run-widening.ts";

test.each([1, 2, 3])(
  "no restore without --rollback-access lets anybody do more to an existing object: seed %i",
  (seed) => runWidening(seed),
  120_000,
);

test("the same check notices what --rollback-access widens", async () => {
  await expect(runWidening(1, { rollbackAccess: true })).rejects.toThrow(/has become open to|is back/);
}, 120_000);
