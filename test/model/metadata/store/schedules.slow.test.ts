import { randomSchedule } from "../../../support/metadata/schedules.ts";

test("metadata stores converge after random orders of changes, lost messages, purges and restored disks", () => {
  // Continues after the seeds of first-schedules.slow.test.ts.
  for (let seed = 41; seed <= 60; seed++) expect(randomSchedule(seed)).toBeNull();
});
