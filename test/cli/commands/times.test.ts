import { utcText } from "../../../src/api/console/time.ts";
import { snapshotName } from "../../../src/cli/backup/snapshot.ts";
import { localTime, timeIn } from "../../../src/cli/commands/times.ts";

const THEN_MS = Date.UTC(2026, 11, 24, 9);
const NOW_MS = THEN_MS + 5_400_000;

test.each([
  snapshotName(THEN_MS),
  utcText(THEN_MS),
  utcText(THEN_MS, "minutes"),
  localTime(new Date(THEN_MS)),
  new Date(THEN_MS).toISOString(),
  new Date(THEN_MS).toUTCString(),
  "2026-12-24 01:00:00 UTC-8",
  "2026-12-24 14:30 UTC+5:30",
  "1h30m ago",
  "90m ago",
  "90 min ago",
  "5400000ms ago",
])("reads the time %s", (text) => {
  expect(timeIn(text, NOW_MS).getTime()).toBe(THEN_MS);
});

test.each(["2026-12-24T09-00", "2026-12-24 09:00 CST", "2026-02-30 09:00 UTC", "5 ago", "90M ago"])(
  "refuses %s",
  (text) => {
    expect(() => timeIn(text, NOW_MS)).toThrow("is not a time");
  },
);
