import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { changeFilesUnderFaults } from "../../support/processes/files-under-faults.ts";

test("no acknowledged change of a file is lost while nodes are killed, frozen and restored from old disks", async () => {
  const result = await changeFilesUnderFaults(40, new SeededRandom(1));
  expect(result.wrong).toEqual([]);
  expect(result.acknowledged).toBeGreaterThan(100);
}, 240_000);
