import { randomSchedule } from "../../support/metadata/schedules.ts";

test("directories agree after random orders of changes, lost messages, purges and restored disks", () => {
  for (let seed = 1; seed <= 40; seed++) expect(randomSchedule(seed)).toBeNull();
});
