import { containsObject, parsePlace, placesAround } from "../../src/core/place.ts";

const HEX = "f572d396fae9206628714fb2ce00f72e94f2258f";

test.each([`sha1:${HEX}`, `sha1:${HEX}\r`, ` SHA1:${HEX.toUpperCase()}\r\n`])("reads %j as a hash", (text) => {
  expect(parsePlace(text)).toEqual({ blob: `sha1:${HEX}` });
});

test("reads 40 hexadecimal digits without sha1: as a bucket", () => {
  expect(parsePlace(HEX)).toEqual({ bucket: HEX, name: "" });
});

test.each([
  ["", "bucket"],
  ["/", "bucket"],
  ["/docs/a", "bucket"],
  [`sha1:${HEX.slice(1)}`, "is not a hash"],
])("refuses the place %j", (text, reason) => {
  expect(() => parsePlace(text)).toThrow(reason);
});

test.each([
  ["env", "env", true],
  ["env", "env-example", false],
  ["env", "env/a", false],
  ["env/", "env/a/b", true],
  ["env/", "env/", true],
  ["env/", "env", false],
  ["a//", "a//b", true],
  ["a//", "a/b", false],
  ["", "any", true],
])("docs/%s contains docs/%s: %s", (placeName, name, isContained) => {
  const place = { bucket: "docs", name: placeName };
  expect(containsObject(place, { bucket: "docs", name })).toBe(isContained);
  expect(containsObject(place, { bucket: "docs2", name })).toBe(false);
  expect(placesAround({ bucket: "docs", name }).some((each) => each.name === placeName)).toBe(isContained);
});
