import { formatBytes, formatCount, formatMs, formatNumber, formatRate, formatSeconds } from "../../src/core/format.ts";

const DAY = 86_400;

test.each<[number | null, string]>([
  [null, "never"],
  [0.9, "under 1 s"],
  [1, "1 s"],
  [119, "119 s"],
  [120, "2 min"],
  [7_199, "120 min"],
  [7_200, "2 h"],
  [2 * DAY - 1, "48 h"],
  [2 * DAY, "2 d"],
])("shows %p seconds as %s", (seconds, text) => expect(formatSeconds(seconds)).toBe(text));

test.each<[number | null, string]>([
  [null, "unknown"],
  [0, "0 bytes"],
  [1, "1 byte"],
  [1_023, "1023 bytes"],
  [1_024, "1 KiB"],
  [1_536, "1.50 KiB"],
  [10 * 2 ** 20 + 2 ** 19, "10.5 MiB"],
  [5_000 * 2 ** 50, "5000 PiB"],
])("shows %p bytes as %s", (bytes, text) => expect(formatBytes(bytes)).toBe(text));

test("shows rates and times with two digits or more, and counts with their unit", () => {
  expect([0, 0.0312, 4.16, 10.6, 1_234.4].map(formatRate)).toEqual(["0", "0.031", "4.2", "11", "1,234"]);
  expect([0.42, 12, 999, 1_000, 3_400].map(formatMs)).toEqual(["0.42 ms", "12 ms", "999 ms", "1 s", "3.4 s"]);
  expect([0, 1, 1_200].map((count) => formatCount(count, "blob"))).toEqual(["0 blobs", "1 blob", "1,200 blobs"]);
});

test.each([0, 0.0004, 0.031, 999, 1_000, -123_456, 1_234.5678, 2 ** 53])("shows %p as English does", (number) => {
  expect(formatNumber(number)).toBe(number.toLocaleString("en"));
});
