import { hash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { folders, run, server, target, testUnless, useEncryptedFolder } from "../../support/backup/encrypted-folder.ts";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import { INHERITED } from "../../support/processes/processes.ts";
import { ROOT, Server } from "../../support/takeover/server.ts";

jest.setTimeout(240_000);
afterAll(() => Server.stopAll().then(() => folders.removeAll()));

function hashesOfFiles() {
  const files = readdirSync(target, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(paths.map((path) => [path, hash("sha1", readFileSync(path))]));
}

describe("an encrypted folder", () => {
  useEncryptedFolder();

  testUnless(whyNoRelease("0.7.0"))("is refused and left unchanged by 0.7.0", async () => {
    const release = await folders.make();
    buildRelease("0.7.0", release);
    const before = hashesOfFiles();
    const env = { ...INHERITED, CASK_URL: server.consoleUrl, CASK_TOKEN: ROOT.secret };
    for (const args of [
      [target, "--keep", "1d", "--accept-loss"],
      ["check", target, "--delete-damaged"],
    ]) {
      const command = run(process.execPath, [join(release, "dist/cli/cask.js"), "backup", ...args], { env });
      await expect(command).rejects.toThrow("use cask 0.8 or later");
    }
    expect(hashesOfFiles()).toEqual(before);
  });
});
