import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { TemporaryFolders } from "./support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const TESTS = `
  test("runs", () => {});
  test.skip("needs IPv6", () => {});
  describe.skip("with strace", () => test("survives a crash", () => {}));`;

async function runJest(allowed: readonly string[]) {
  const cwd = await folders.make();
  writeFileSync(join(cwd, "a.test.js"), TESTS);
  writeFileSync(join(cwd, "allowed"), allowed.join("\n"));
  const config = { transform: {}, reporters: [[resolve("test/support/skip-guard.ts"), { allowedSkips: "allowed" }]] };
  const args = [resolve("node_modules/jest/bin/jest.js"), "--config", JSON.stringify(config)];
  return spawnSync(process.execPath, args, { cwd, encoding: "utf8" });
}

test("a skipped test that is not on the list fails the run by name", async () => {
  const { status, stderr } = await runJest(["a.test.js: needs IPv6"]);
  expect(status).toBe(1);
  expect(stderr).toContain("a.test.js: with strace survives a crash");
  expect(stderr).not.toContain("IPv6");
});

test("a run passes if all its skipped tests are on the list", async () => {
  const { status } = await runJest(["a.test.js: needs IPv6", "a.test.js: with strace survives a crash"]);
  expect(status).toBe(0);
});
