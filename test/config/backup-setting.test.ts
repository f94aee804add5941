import { readBackupSetting, targetLabel } from "../../src/config/backup-setting.ts";

test("CASK_BACKUP needs only a target", () => {
  expect(readBackupSetting(" s3://backups/cask\r\n")).toEqual({
    target: "s3://backups/cask",
    everyMs: 60_000,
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
