import { aboutSurveyedNode } from "../../../src/api/status/health/survey-notices.ts";
import { stub } from "../../support/fakes/stub.ts";
import { reportOf, surveyOf } from "../../support/fakes/surveys.ts";

test.each([
  { condition: "closed", level: "bad", code: "closed" },
  { condition: "address_shared", level: "bad", code: "address_shared" },
  { condition: "buckets_pending", level: "warn", code: "not_ready" },
])("a node that is not ready because of $condition gets a $level notice", ({ condition, level, code }) => {
  const overview = { notices: [], report: reportOf({ unready: [{ code: condition, reason: "why" }] }) };
  const notices = aboutSurveyedNode(stub({ overview }), stub({ status: { members: [] }, survey: surveyOf() }));
  expect(notices).toMatchObject([{ level, code, text: "Not ready: why." }]);
});
