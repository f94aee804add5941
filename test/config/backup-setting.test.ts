import { mkdirSync } from "node:fs";
import { resolve } from "node:path";
import { assertIntended } from "../../src/cli/backup/targets/new-target.ts";
import { readBackupSetting, targetLabel } from "../../src/config/backup-setting.ts";
import { isOnSameDevice } from "../../src/server/node/backup/same-device.ts";
import { MemoryTarget } from "../support/backup/memory-target.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("CASK_BACKUP needs only a target", () => {
  expect(readBackupSetting(" s3://backups/cask\r\n")).toEqual({
    target: "s3://backups/cask",
    everyMs: 60_000,
    isDefaultKeep: true,
    keep: [
      { count: 7, unit: "d" },
      { count: 4, unit: "w" },
      { count: 12, unit: "m" },
    ],
    bytesPerSecond: 50e6,
  });
});

test("options follow a target, which may be quoted", () => {
  expect(readBackupSetting('"/mnt/my backup"  rate=0.5\n every=2h keep=1y')).toEqual({
    target: "/mnt/my backup",
    everyMs: 7_200_000,
    isDefaultKeep: false,
    keep: [{ count: 1, unit: "y" }],
    bytesPerSecond: 500_000,
  });
});

test.each([
  ["/mnt/my backup", "double quotes"],
  ['"s3://backups endpoint=https://s3.example.org"', "no quotes around its options"],
  ["every=1m /mnt/backup", "the target first"],
  ["https://s3.example.org/backups", "a folder, or s3://"],
  ["s3:/backups", "a folder, or s3://"],
  ["/disk,every=2s", '",every=" is part of the target'],
  ["/disk; every=2s", '";" is part of the target'],
  ["s3://backups/cask?endpoint=http://127.0.0.1:1", '"?endpoint=" is part of the target'],
  ["\\\\nas\\backups", "not a Windows path"],
  ["D:/backups", "not a Windows path"],
  ["me@nas.local:/backups", "mount a remote folder"],
  ["//nas/backups", "mount a remote folder"],
  ["192.0.2.5/backups", "mount a remote folder"],
  ["/disk,2s", "is part of the target"],
  ["/mnt/$USER/backups", "not expanded"],
  ["~/backups", "not expanded"],
  ["off", "./off"],
  ["true", "./true"],
  ["s3://backups --endpoint https://s3.example.org", "only endpoint="],
  ["s3://backups endpoint=s3.example.org", "expected a URL"],
  ["s3://backups endpoint=https://key:secret@s3.example.org", "without a password"],
  ["/mnt/backup endpoint=https://s3.example.org", "begins with s3://"],
  ["/mnt/backup every=1m every=2m", "only once"],
  ["/mnt/backup every=60", "from 1s to 1d"],
  ["/mnt/backup every=2d", "from 1s to 1d"],
  ["/mnt/backup keep=7", "keep=7: expected"],
  ["/mnt/backup rate=0", "megabytes"],
])("refuses %s", (text, advice) => {
  expect(() => readBackupSetting(text)).toThrow(advice);
});

test("a target's label is the same for each spelling, and has no credentials", () => {
  expect(targetLabel("/mnt/./backup/", undefined)).toBe("/mnt/backup");
  expect(targetLabel("s3://backups/cask/", "https://a:b@s3.example.org/")).toBe(
    "s3://backups/cask at https://s3.example.org",
  );
});

test.each([
  "./backup",
  "backups/cask",
  "/mnt/a,b",
  "/mnt/year=2026",
  "/mnt/12:00",
  "/run/gvfs/smb-share:server=nas,share=b/cask",
])("accepts the folder %s", (text) => {
  expect(readBackupSetting(text).target).toBe(resolve(text));
});

test("a mistyped target keeps working if it holds a backup", async () => {
  const folder = `${await folders.make()}/disk,every=2s`;
  mkdirSync(`${folder}/snapshots`, { recursive: true });
  expect(readBackupSetting(folder).target).toBe(folder);

  const { target } = readBackupSetting("s3://backups/cask,every=2s");
  const bucket = new MemoryTarget();
  await expect(assertIntended(bucket, target)).rejects.toThrow("is part of the target");
  bucket.files.set("snapshots/a.jsonl.gz", Buffer.of());
  await assertIntended(bucket, target);
});

test("a target on the device of the data is recognized before it exists", async () => {
  const folder = await folders.make();
  expect(await isOnSameDevice(folder, `${folder}/backup`)).toBe(true);
  expect(await isOnSameDevice(folder, "/dev/backup")).toBe(false);
});
