import { outlookOf } from "../../../src/api/status/outlook.ts";
import { changed, surveyOf } from "../../support/fakes/surveys.ts";

const outlook = (...cluster: Parameters<typeof surveyOf>) => outlookOf(surveyOf(...cluster)).join("\n");

test.each([
  ["abc", 2, false, /^If any one zone fails now, clients are still served.$/],
  ["abc", 3, false, /503: uploads, conditional writes.$/],
  ["abC", 2, false, /503: uploads, lists, conditional writes/],
  [
    "aabbcc",
    2,
    false,
    /503: uploads, lists, conditional writes. Objects can't be downloaded. Uploads by hash still succeed.*\nSet CASK_NAMES_QUORUM/,
  ],
  ["aabbcc", 2, true, /^If any one zone fails now, clients are still served.$/],
  ["aaaabc", 2, true, /^If a fails now, these get 503: uploads, lists.*\nIf b or c fails now, clients are/],
  ["aaab", 2, true, /If b fails now, these get 503: uploads, conditional/],
])(
  "says what a failure does to the nodes %s with a quorum of %i (majority: %s)",
  (zones, needed, majority, expected) => {
    expect(outlook(zones, { writeQuorum: needed, needsMajority: majority })).toMatch(expected);
  },
);

test.each([
  ["abc", 1],
  ["aabb", 2],
  ["abcd", 2],
])("advises no majority for the nodes %s with a quorum of %i", (zones, needed) => {
  expect(outlook(zones, { writeQuorum: needed })).not.toContain("CASK_NAMES_QUORUM");
});

test("counts only voters, so it advises a majority for unequal machines too", () => {
  expect(outlook("aaaabc", { writeQuorum: 2 })).toContain("CASK_NAMES_QUORUM");
  expect(outlook("aaaabc", { writeQuorum: 2, needsMajority: true, learners: ["1", "2", "3"] })).toBe(
    "If any one zone fails now, clients are still served.",
  );
});

test("does not count on closed nodes to serve clients", () => {
  expect(outlookOf(changed(surveyOf("abc", { writeQuorum: 2 }), "12", { isClosed: true }))).toEqual([
    "If a fails now, these get 503: uploads, lists, conditional writes. Objects can't be downloaded.",
    "If b or c fails now, clients are still served.",
  ]);
});
