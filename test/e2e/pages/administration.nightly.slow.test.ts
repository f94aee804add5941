import { describeBucketSettings, useAdministration } from "../../support/pages/administration-site.ts";
import { CHROMIUM } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the administration forms: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("administration in the console", () => {
  useAdministration();
  describeBucketSettings("boss", 1_280);
});
