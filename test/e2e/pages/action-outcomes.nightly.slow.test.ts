import { site, testResetConnections, testUndoOfOwnDeletion } from "../../support/pages/action-site.ts";
import { CHROMIUM } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console's actions: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("an action on objects behind a load balancer", () => {
  site.useNodes(2);
  testResetConnections(100);
  testUndoOfOwnDeletion("a");
});
