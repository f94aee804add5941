import { runBackup } from "../support/sim/backup/run-backup.ts";

// `npm run campaign backup` runs more, and requires all events.
test("the continuous backup equals a fresh snapshot and keeps its promise through days of faults", async () => {
  const { problem, events } = await runBackup(1);
  expect(problem).toBeNull();
  expect([...events.keys()]).toEqual(
    expect.arrayContaining([
      "overlapping rounds",
      "snapshot by a runner",
      "drives replaced",
      "total loss",
      "restore interrupted",
      "access rolled back",
    ]),
  );
}, 300_000);
