import { randomBytes } from "node:crypto";
import { browser, cluster, node, untilHealthy, useDashboard } from "../../support/pages/dashboard-site.ts";
import { accessibilityProblems, CHROMIUM, openPage } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the pages in a browser: chromium is not installed");

useDashboard();

const PAGES = [
  "/",
  "/files/",
  "/files/holiday/",
  "/files/holiday/?deleted",
  "/files/holiday/?settings",
  "/files/?prefix=vid",
  "/config/",
  "/log/",
  "/upload/",
  "/join/",
];

(CHROMIUM ? describe : describe.skip)("in a browser", () => {
  test("the page shows a node that ends, and its return", async () => {
    const { page } = await openPage(browser, { bypassCSP: true });
    await page.goto(node.url);
    await page.getByText("Live", { exact: true }).waitFor();
    await page.getByText("Drain this node before").click();
    await cluster.node(2).kill();
    await page.getByRole("heading", { name: "Action needed" }).waitFor({ timeout: 15_000 });
    // Refused connections may be reported before gossip finds the node dead.
    await page.locator("#health", { hasText: "node2 at http" }).waitFor({ timeout: 15_000 });
    await page.getByText("Remove node2, which is dead").waitFor();
    // The open section stays open, and does not turn into that of the dead node.
    expect(await page.locator("#operations").getByRole("button").allTextContents()).toEqual(["Drain this node"]);
    expect(await accessibilityProblems(page)).toEqual([]);
    cluster.node(2).start();
    await untilHealthy(page, 40_000);
  }, 60_000);

  beforeAll(async () => {
    const objects = [
      { name: "notes & plans.txt", type: "text/plain", body: "Pack the tent" },
      { name: "video.mp4", type: "video/mp4", body: randomBytes(3_000_000) },
    ];
    for (const { name, type, body } of objects) {
      const url = `${node.url}/files/holiday/${encodeURIComponent(name)}`;
      expect((await fetch(url, { method: "PUT", body, headers: { "content-type": type } })).status).toBe(201);
    }
  });

  test.each([390, 1280])(
    "all pages are accessible and fit into %i pixels",
    async (width) => {
      const options = { viewport: { width, height: 800 }, bypassCSP: true }; // for axe
      const { page } = await openPage(browser, options);
      const check = async (name: string) => {
        for (const colorScheme of ["light", "dark"] as const) {
          await page.emulateMedia({ colorScheme });
          const rules = colorScheme === "dark" ? ["color-contrast"] : undefined; // all others depend on no color
          expect([name, colorScheme, await accessibilityProblems(page, rules)]).toEqual([name, colorScheme, []]);
        }
        expect([name, await page.evaluate("document.documentElement.scrollWidth")]).toEqual([name, width]);
      };
      for (const path of PAGES) {
        await page.goto(node.url + path);
        for (const details of await page.locator("summary").all()) await details.press("Enter");
        await check(path);
      }
      await page.goto(node.url);
      await page.getByText("Drain this node before").click();
      await page.getByRole("button", { name: "Drain this node" }).click();
      await check("the question for the secret");
      await page.goto(`${node.url}/files/holiday/`);
      await page.getByRole("link", { name: "notes & plans.txt", exact: true }).click();
      await page.getByText("Pack the tent").waitFor();
      await check("a preview");
    },
    90_000,
  );
});
