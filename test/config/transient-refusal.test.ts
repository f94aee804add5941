import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { mayBeUnmounted } from "../../src/config/transient-refusal.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test.each([
  ["missing/key.pem", true],
  ["empty/key.pem", true],
  ["empty", true],
  ["mistyped.pem", false],
  ["key.pem/below", false],
  [".", false],
])("a late mount can explain a problem with %s: %s", async (path, expected) => {
  const folder = await folders.make();
  mkdirSync(join(folder, "empty"));
  writeFileSync(join(folder, "key.pem"), "");
  expect(mayBeUnmounted(join(folder, path))).toBe(expected);
});
