import { randomSchedule } from "../../../support/metadata/schedules.ts";

test("metadata stores converge after random orders of changes, lost messages, purges and restored disks", () => {
  for (let seed = 1; seed <= 40; seed++) expect(randomSchedule(seed)).toBeNull();
});
