import { readFileSync } from "node:fs";
import { join } from "node:path";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("after a failed sync, no transaction depends on what the write-ahead log had before", async () => {
  const file = join(await folders.make(), "files.sqlite");
  const table = openTable(file, "series");
  const failSync = () => {
    throw Object.assign(new Error("disk I/O error"), { errcode: 1_034 });
  };
  table.withoutSync(() => table.transaction(() => table.remember("first", "an unsynced value")));
  expect(() => table.transaction(failSync)).toThrow("disk I/O error");
  expect(readFileSync(file).includes("an unsynced value")).toBe(false);

  table.transaction(() => table.remember("second", "an acknowledged value"));
  expect(readFileSync(file).includes("an unsynced value")).toBe(true);
  table.close();
});
