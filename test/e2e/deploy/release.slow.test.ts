import { spawnSync } from "node:child_process";
import { cpSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders(tmpdir());
afterAll(() => folders.removeAll());

/** A small project with the real script. Its `docker` only prints its arguments. */
async function project(tests: string) {
  const cwd = await folders.make();
  const bin = await folders.make();
  for (const file of ["deploy/release.sh", "src/core/version.ts", ".gitignore", ".npmrc"])
    cpSync(file, join(cwd, file));
  const scripts = { "test:all": tests };
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ name: "cask", version: "0.0.1", scripts }));
  writeFileSync(join(cwd, "CHANGELOG.md"), "## Unreleased\n");
  writeFileSync(join(bin, "docker"), '#!/bin/sh\necho docker "$@"\n', { mode: 0o755 });
  const env = {
    HOME: bin,
    PATH: `${bin}:${process.env["PATH"]}`,
    npm_config_offline: "true",
    npm_config_update_notifier: "false",
  };
  const shell = (command: string) => spawnSync("sh", ["-ec", command], { cwd, env, encoding: "utf8" });
  shell("npm install; git init; git config user.name test; git config user.email test@example.org");
  shell("git add .; git commit -m Begin");
  return shell;
}

test("a release has a version, a changelog, a tag, a package and images, and is made once", async () => {
  const shell = await project("true");
  const made = shell("deploy/release.sh 9.8.7");
  expect(made).toMatchObject({ status: 0, stdout: expect.stringContaining("--platform linux/amd64,linux/arm64") });
  expect(shell("git describe --dirty; ls release").stdout).toBe("v9.8.7\ncask-9.8.7.tgz\n");
  expect(shell("cat CHANGELOG.md src/core/version.ts").stdout).toMatch(/^## 9\.8\.7, \d{4}-.*VERSION = "9\.8\.7";/s);
  expect(shell("deploy/release.sh 9.8.7")).toMatchObject({ status: 1, stderr: expect.stringContaining("exists") });
});

test("a release whose tests fail changes nothing", async () => {
  const shell = await project("false");
  expect(shell("deploy/release.sh 9.8.7").status).toBe(1);
  expect(shell("git log --format=%s; git tag; git status --porcelain --ignored").stdout).toBe("Begin\n");
});
