import { FORMS, GROUPS, LOSSES, testOutdated, testTakesEffectOnce, useSite } from "../../support/pages/form-site.ts";
import { CHROMIUM } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console's forms: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("a form behind a load balancer", () => {
  useSite();

  describe.each(Object.entries(LOSSES))("after %s", (_fault, send) => {
    testTakesEffectOnce(FORMS.slice(2), send);
  });

  testOutdated(GROUPS.flatMap((forms) => forms.slice(1)));
});
