import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { MIB } from "../../../src/core/limits.ts";
import { alone, withUrls } from "../../support/machines/commands.ts";
import { fleet, reason, recovered, soon, upload, useFleet } from "../../support/machines/drive-site.ts";
import { type Machine, ROOT } from "../../support/machines/machine.ts";
import { eventually } from "../../support/processes/processes.ts";
import { makeImage, shutDown, whileMounted, whyNoLoopDisk } from "../../support/storage/loop-disk.ts";

const whyNoMounts = reason ?? whyNoLoopDisk() ?? whyNoLoopDisk("xfs");
if (whyNoMounts && !reason) console.log(`drives: mounts skipped, ${whyNoMounts}`);

jest.setTimeout(240_000);

useFleet();

(whyNoMounts ? test.skip : test)("every node's status names a drive that has died, and exits with 1", async () => {
  const machine = fleet.add(3);
  const image = `${fleet.folder}/image`;
  const folder = `${machine.mountPoint(2)}/data`;
  await makeImage(image, 256 * MIB);
  await whileMounted(image, folder, async () => {
    try {
      machine.start(alone(machine));
      await recovered(machine, 3);
      await soon("an upload succeeds", () => upload(machine));
      await shutDown(folder);

      // Until a write empties its cache of the database, the node can still make its report.
      await soon("the node of that drive can't report", async () => {
        await upload(machine);
        const { output } = await machine.cask("--node", machine.url(2), "status");
        return /the drive of \S+ has failed: .*EIO/.test(output);
      });
      await eventually(async () => {
        const { code, output } = await machine.cask("status");
        expect(output).toMatch(/PROBLEM: .*can't read its metadata\. If that lasts, replace its drive.*EIO/);
        expect(code).toBe(1);
      });
      await eventually(async () => {
        expect((await machine.status()).recovering).toContainEqual(expect.stringMatching(/can't read its metadata$/));
      });
    } finally {
      await machine.kill();
    }
  });
});

(whyNoMounts ? test.skip : test)(
  "a machine's only drive is rebuilt below its mount point only if the operator says so",
  async () => {
    const first = fleet.add(1);
    const second = fleet.add(1);
    const command = withUrls(fleet.machines);
    const folder = `${second.mountPoint(1)}/data`;
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=200m", "none", folder]);
    try {
      for (const machine of fleet.machines) machine.start(command);
      await recovered(first, 2);
      await soon("an upload succeeds", () => upload(first));
    } finally {
      await second.stop();
      spawnSync("umount", [folder]);
    }
    second.start(command);
    await soon("the start is refused", async () => !second.isRunning);
    expect([second.log(), readdirSync(folder)]).toEqual([expect.stringContaining("is not mounted"), []]);
    writeFileSync(`${folder}/cask-rebuild`, "");
    second.start(command);
    await recovered(first, 2);
    expect(readdirSync(folder)).toEqual([".cask"]);
  },
);

(whyNoMounts ? test.skip : test)("a single server does not start below the mount point of its drive", async () => {
  const only = fleet.add(1);
  const folder = `${only.mountPoint(1)}/data`;
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=200m", "none", folder]);
  try {
    only.start(alone(only));
    await soon("an upload succeeds", () => upload(only));
  } finally {
    await only.stop();
    spawnSync("umount", [folder]);
  }
  only.start(alone(only));
  await soon("the start is refused", async () => !only.isRunning);
  expect(only.log()).toContain("is not mounted");
  expect(readdirSync(folder)).toEqual([]);
});

(reason ? test.skip : test)("a stored access key survives growth into a cluster, and a new root password", async () => {
  const first = fleet.add(1);
  const app = { name: "app", secret: "the-secret-of-app" };
  const statusAt = async (machine: Machine, key = app) =>
    (await machine.s3({ method: "GET", path: "/docs/a" }, key)).status;
  first.start(alone(first));
  await soon("an upload succeeds", () => upload(first));
  await first.api("/keys/", { form: { name: app.name, buckets: "docs", right: "read", key_secret: app.secret } });
  for (const password of [ROOT.secret, "a-changed-password"]) {
    await Promise.all(fleet.machines.map((machine) => machine.stop()));
    const added = fleet.add(1);
    const { words, env } = withUrls(fleet.machines);
    for (const machine of fleet.machines) machine.start({ words, env: { ...env, MINIO_ROOT_PASSWORD: password } });
    await soon("the new machine accepts the key", async () => (await statusAt(added)) === 200);
  }
  await soon("the first machine accepts the key", async () => (await statusAt(first)) === 200);
  expect(await statusAt(first, ROOT)).toBe(403);
});
