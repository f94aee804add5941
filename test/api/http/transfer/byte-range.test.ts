import * as fc from "fast-check";
import { parseRange } from "../../../../src/api/http/transfer/byte-range.ts";

test.each([
  ["bytes=0-0", 10, { start: 0, end: 0 }],
  ["bytes=0-", 10, { start: 0, end: 9 }],
  ["bytes=3-5", 10, { start: 3, end: 5 }],
  ["bytes=3-99999999999999999999", 10, { start: 3, end: 9 }],
  ["bytes=-4", 10, { start: 6, end: 9 }],
  ["bytes=-40", 10, { start: 0, end: 9 }],
  ["bytes=9-9", 10, { start: 9, end: 9 }],
])("selects the right bytes for %s of %d bytes", (header, size, range) => {
  expect(parseRange(header, size)).toEqual(range);
});

test.each(["", "bytes", "bytes=", "bytes=-", "bytes=5-3", "bytes=a-b", "bytes=0-1,3-4", "lines=0-1", "bytes 0-1"])(
  'ignores "%s", so that the whole blob is sent',
  (header) => {
    expect(parseRange(header, 10)).toBeNull();
  },
);

test.each([
  ["bytes=10-", 10],
  ["bytes=10-20", 10],
  ["bytes=-0", 10],
  ["bytes=0-0", 0],
  ["bytes=-1", 0],
])("reports %s of %d bytes as outside the blob", (header, size) => {
  expect(() => parseRange(header, size)).toThrow(expect.objectContaining({ code: "BAD_RANGE" }));
});

test("never returns a range outside the blob", async () => {
  const part = fc.oneof(fc.constant(""), fc.nat(30).map(String));
  await fc.assert(
    fc.property(part, part, fc.nat(20), (first, last, size) => {
      try {
        const range = parseRange(`bytes=${first}-${last}`, size);
        if (range) expect(0 <= range.start && range.start <= range.end && range.end < size).toBe(true);
      } catch (error) {
        expect(error).toMatchObject({ code: "BAD_RANGE" });
      }
    }),
  );
});
