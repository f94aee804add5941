import { execFileSync } from "node:child_process";
import * as fc from "fast-check";
import { httpDate, isoDate } from "../../../../src/api/http/transfer/dates.ts";

test("writes dates as Date does", async () => {
  const property = fc.property(fc.integer({ min: 0, max: Date.UTC(9_999, 11) }), (ms) => {
    expect(httpDate(ms)).toBe(new Date(ms).toUTCString());
    expect(isoDate(ms)).toBe(new Date(ms - (ms % 1_000)).toISOString());
  });
  await fc.assert(property, { numRuns: 500 });
});

test("reads a time without a zone as UTC, whatever the zone of the node is", () => {
  const texts = [
    "2030-01-31T12:00:00",
    "2030-01-31 12:00:00",
    "2030-01-31T12:00:00.000Z",
    "2030-01-31T14:00:00+02:00",
    "Thu, 31 Jan 2030 12:00:00 GMT",
    "Thu, 31 Jan 2030 07:00:00 -0500",
    "Thursday, 31-Jan-30 12:00:00 GMT",
    "Thu Jan 31 12:00:00 2030",
  ];
  const script = `import("./src/api/http/transfer/dates.ts").then(({ parseDate }) =>
    console.log(${JSON.stringify(texts)}.map(parseDate).join()))`;
  const flags = ["--experimental-strip-types", "--no-warnings", "-e", script];
  const printed = execFileSync(process.execPath, flags, { env: { TZ: "Asia/Tokyo" }, encoding: "utf8" });
  expect(printed.trim()).toBe(texts.map(() => Date.UTC(2030, 0, 31, 12)).join());
});
