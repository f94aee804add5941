import { typeOf } from "../../../../src/core/content-type.ts";

test.each([
  ["docs/page.html", "text/html; charset=utf-8"],
  ["cat.JPG", "image/jpeg"],
  ["html", null],
])("the name %s has the type %s", (name, type) => {
  expect(typeOf(name)).toBe(type);
});
