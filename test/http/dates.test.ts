import fc from "fast-check";
import { httpDate, isoDate } from "../../src/http/transfer/dates.ts";

test("writes dates as Date does", () => {
  const property = fc.property(fc.integer({ min: 0, max: Date.UTC(9_999, 11) }), (ms) => {
    expect(httpDate(ms)).toBe(new Date(ms).toUTCString());
    expect(isoDate(ms)).toBe(new Date(ms - (ms % 1_000)).toISOString());
  });
  fc.assert(property, { numRuns: 500 });
});
