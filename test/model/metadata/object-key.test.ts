import { checkObjectKey, keyAfter } from "../../../src/model/metadata/object-key.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

const END = "\u{10ffff}";

test.each([
  ["", "", "/", ""],
  ["a", "", "/", "a\0"],
  ["a/b", "", "", "a/b\0"],
  ["a/b", "", "/", "a0"],
  ["/a", "", "/", "0"],
  ["a/b", "a/", "/", "a/b\0"],
  ["a/b/c", "a/", "/", "a/b0"],
  [END, "", END, END.repeat(257)],
  ["b/c", "a/", "/", "b/c\0"],
])("after %j, a list of %j with the delimiter %j continues at %j", (last, prefix, delimiter, from) => {
  expect(keyAfter(last, prefix, delimiter)).toBe(from);
});

test("an object key has at most 1,024 bytes, and stays in its bucket", () => {
  const check = (name: string) => outcomeOf(() => checkObjectKey(name));
  expect(["ä".repeat(512), "a/../b", "./a"].filter(check)).toEqual([]);
  expect([`${"ä".repeat(512)}a`, "a/..", "./", "../a/b"].map(check)).toEqual(Array(4).fill("BAD_REQUEST"));
});
