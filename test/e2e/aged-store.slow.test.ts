import { unmeasuredRoutes } from "../support/aged/coverage.ts";

test("the campaign has a probe for every route", () => {
  expect(unmeasuredRoutes()).toEqual([]);
});
