import { parseDuration, parseMegabyteRate, parseRate, parseSize } from "../../src/core/quantities.ts";

test.each([
  ["500ms", 500],
  ["90s", 90_000],
  ["5m", 300_000],
  ["5min", 300_000],
  ["5 Minutes", 300_000],
  ["1.5 hrs", 5_400_000],
  ["1h 30m", 5_400_000],
  ["7d10h", 640_800_000],
  ["2 weeks", 1_209_600_000],
])("the duration %s has %i ms", (text, ms) => {
  expect(parseDuration(text)).toBe(ms);
});

test.each(["", "h", "1h30", "-1h", "6M", "1 month", "2 mo", "soon"])("refuses the duration '%s'", (text) => {
  expect(parseDuration(text, "s")).toBeNaN();
});

test("a number alone is a duration only if the caller names its unit", () => {
  expect(parseDuration("90")).toBeNaN();
  expect(parseDuration("90", "s")).toBe(90_000);
});

test.each([
  ["12", 12],
  ["12 bytes", 12],
  ["10G", 1e10],
  ["1.5 GiB", 1.5 * 2 ** 30],
])("the size %s has %i bytes", (text, bytes) => {
  expect(parseSize(text)).toBe(bytes);
});

test.each(["50", "50/s", "5e1", "50MB", "50 MB/s", "0.05G"])("the backup rate %s is 50 megabytes", (text) => {
  expect(parseMegabyteRate(text)).toBe(50e6);
});

test.each(["50Mb/s", "50Mbit", "50mbps"])("refuses the bit rate %s", (text) => {
  expect(parseRate(text)).toBeNaN();
  expect(parseMegabyteRate(text)).toBeNaN();
});
