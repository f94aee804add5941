import { privateCacheControl } from "../../../../src/api/http/transfer/shared-caches.ts";

test.each([
  ["max-age=60", "private, max-age=60"],
  ["Public,max-age=60 , S-MaxAge=600, immutable", "private, max-age=60, immutable"],
  ["public", "private"],
  ['private="set-cookie, public", max-age=60', "private, max-age=60"],
  ['no-cache="a, private, b"', 'private, no-cache="a, private, b"'],
  ["private, max-age=60", "private, max-age=60"],
  ["public, no-store", "no-store"],
])("the private form of Cache-Control: %s is %s", (given, expected) => {
  expect(privateCacheControl(given)).toBe(expected);
});
