import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Browser, Page } from "playwright-core";
import { operations } from "../../../src/api/console/dashboard/operations.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { nightly } from "../../support/long-run.ts";
import { accessibilityProblems, CHROMIUM, launchBrowser, menuOf, openPage } from "../../support/processes/browser.ts";
import { eventually, type NodeProcess, ProcessCluster, SECRET } from "../../support/processes/processes.ts";

if (!CHROMIUM) console.warn("skipped the tests of the pages in a browser: chromium is not installed");

let cluster: ProcessCluster;
let node: NodeProcess;
let browser: Browser;
beforeAll(async () => {
  if (!CHROMIUM) return;
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
  node = cluster.node(0);
  browser = await launchBrowser();
});
afterAll(async () => {
  await browser?.close();
  await cluster?.stop();
});

const text = (page: Page, selector: string) => page.locator(selector).textContent();

/** On a timeout, the error has the notices that the page shows instead. */
async function untilHealthy(page: Page, timeout: number): Promise<void> {
  try {
    await page.getByRole("heading", { name: "Healthy" }).waitFor({ timeout });
  } catch (cause) {
    throw new Error(`${page.url()} shows: ${await text(page, "body")}`, { cause });
  }
}

(CHROMIUM ? describe : describe.skip)("in a browser", () => {
  test("files are uploaded with their progress, listed, shown, downloaded, deleted and restored", async () => {
    const { page, problems } = await openPage(browser);
    await page.goto(`${node.url}/files/`);
    await page.getByLabel("New bucket").fill("holiday");
    await page.getByRole("button", { name: "Create" }).click();
    await page.waitForURL(/\/files\/holiday\/$/);
    const video = randomBytes(3_000_000);
    await page.getByLabel("Upload files").setInputFiles([
      { name: "notes & plans.txt", mimeType: "text/plain", buffer: Buffer.from("Pack the tent") },
      { name: "video.mp4", mimeType: "video/mp4", buffer: video },
    ]);
    await menuOf(page, "video.mp4").waitFor();
    await page.evaluate(`{
      const dataTransfer = new DataTransfer();
      dataTransfer.items.add(new File(["dropped"], "dropped.txt"));
      document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
    }`);
    await menuOf(page, "dropped.txt").waitFor();

    await menuOf(page, "video.mp4").click();
    const download = page.waitForEvent("download");
    await page.getByRole("link", { name: "Download video.mp4" }).click();
    const saved = await download;
    expect(saved.suggestedFilename()).toBe("video.mp4");
    expect(readFileSync(await saved.path()).equals(video)).toBe(true);

    await page.getByRole("link", { name: "notes & plans.txt", exact: true }).click();
    await page.getByText("Pack the tent").waitFor();
    await page.getByRole("button", { name: "Close" }).click();

    await menuOf(page, "notes & plans.txt").click();
    await page.getByRole("button", { name: "Delete notes & plans.txt" }).click();
    await page.getByText("Deleted notes & plans.txt.").waitFor();
    expect(await text(page, "#files")).not.toContain("notes & plans.txt");
    await page.getByRole("link", { name: "Deleted objects" }).click();
    await page.waitForLoadState(); // the button needs the script
    await page.getByRole("button", { name: "Restore notes & plans.txt" }).click();
    await page.getByText("Restored notes & plans.txt.").waitFor();
    expect(await (await fetch(`${node.url}/files/holiday/notes%20%26%20plans.txt`)).text()).toBe("Pack the tent");
    expect(problems).toEqual([]);
  });

  test("an operator enters the secret once, and sees the effect without loading the page again", async () => {
    const { page, problems } = await openPage(browser);
    const press = async (name: string) => {
      await page.getByText("Pause background work").click();
      await page.getByRole("button", { name }).click();
    };
    await page.goto(node.url);
    await press("pause scrub");
    await page.getByLabel("Cluster secret").fill("wrong");
    await page.getByRole("button", { name: "Continue" }).click();
    await page.getByText("The secret is wrong.").waitFor();
    await page.getByLabel("Cluster secret").fill(SECRET);
    await page.getByRole("button", { name: "Continue" }).click();
    await page.getByText('An operator paused the worker "scrub".').waitFor();
    await press("resume scrub");
    await untilHealthy(page, 10_000);
    expect(await page.evaluate("document.cookie")).toBe("");
    expect(problems.filter((problem) => !problem.includes("403"))).toEqual([]);
  });

  nightly(test)(
    "the page shows a node that ends, and its return",
    async () => {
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
    },
    60_000,
  );

  test("an update does not turn the open button that removes one node into that of another", async () => {
    const { page } = await openPage(browser);
    await page.route("**/events/", (route) => route.abort());
    await page.goto(node.url);
    const status = await node.json<Status>("/status/");
    const showAsDead = (uuid: string) => {
      const members = status.members.map((each) => (each.uuid === uuid ? { ...each, state: "dead" as const } : each));
      const section = JSON.stringify(operations({ ...status, members }).text);
      return page.evaluate(
        `import("/assets/update.js").then(({ update }) => update(document.getElementById("operations"), ${section}))`,
      );
    };
    const buttons = page.getByRole("button", { name: "Remove" });
    await showAsDead("node1");
    await page.getByText("Remove node1").click();
    expect(await buttons.count()).toBe(1);
    await showAsDead("node2");
    await page.getByText("Remove node2").waitFor();
    expect(await buttons.count()).toBe(0);
  });

  test("the state of the cluster is readable without scripts", async () => {
    const { page } = await openPage(browser, { javaScriptEnabled: false });
    await eventually(async () => {
      await page.goto(node.url);
      expect(await text(page, "#health")).toContain("3 of 3 nodes are alive");
      expect(await text(page, "#nodes")).toMatch(/node1[\s\S]*alive[\s\S]*GiB free/);
    });
  });

  const pages = [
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
  nightly(test).each([390, 1280])(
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
      for (const path of pages) {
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
