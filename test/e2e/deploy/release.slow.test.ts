import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const CHECKS = [".ci/run", ".ci/nightly"];

const folders = new TemporaryFolders(tmpdir());
afterAll(() => folders.removeAll());

/** A small project with the real script. Its `docker` and its checks only print their arguments, and one check may fail. */
async function project(failingCheck?: string) {
  const cwd = await folders.make();
  const bin = await folders.make();
  for (const file of ["deploy/release.sh", "src/core/version.ts", ".gitignore", ".npmrc"])
    cpSync(file, join(cwd, file));
  mkdirSync(join(cwd, ".ci"));
  for (const check of CHECKS) {
    const script = `#!/bin/sh\necho ${check} "$@"\nexit ${check === failingCheck ? 1 : 0}\n`;
    writeFileSync(join(cwd, check), script, { mode: 0o755 });
  }
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ name: "cask", version: "0.0.1" }));
  writeFileSync(join(cwd, "CHANGELOG.md"), "## Unreleased\n");
  writeFileSync(join(bin, "docker"), '#!/bin/sh\necho docker "$@"\n', { mode: 0o755 });
  const env = {
    HOME: bin,
    TMPDIR: bin,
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
  const shell = await project();
  const made = shell("deploy/release.sh 9.8.7");
  expect(made).toMatchObject({ status: 0, stdout: expect.stringContaining("--platform linux/amd64,linux/arm64") });
  expect(made.stdout).toContain(".ci/run\n.ci/nightly all\n");
  expect(shell("git describe --dirty; ls release").stdout).toBe("v9.8.7\ncask-9.8.7.tgz\n");
  expect(shell("cat CHANGELOG.md src/core/version.ts").stdout).toMatch(/^## 9\.8\.7, \d{4}-.*VERSION = "9\.8\.7";/s);
  expect(shell("deploy/release.sh 9.8.7")).toMatchObject({ status: 1, stderr: expect.stringContaining("exists") });
});

test.each(CHECKS)("a release for which %s fails changes nothing, and names its clone", async (check) => {
  const shell = await project(check);
  const { status, stderr } = shell("deploy/release.sh 9.8.7");
  expect(status).toBe(1);
  const [, clone] = /are in (\S+)/.exec(stderr) ?? [];
  expect(shell(`git -C ${clone} log -1 --format=%s`).stdout).toBe("Release 9.8.7\n");
  expect(shell("git log --format=%s; git tag; git status --porcelain --ignored").stdout).toBe("Begin\n");
});
