import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { operations } from "../../../src/api/console/dashboard/operations.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { browser, node, text, untilHealthy, useDashboard } from "../../support/pages/dashboard-site.ts";
import { CHROMIUM, menuOf, openPage } from "../../support/processes/browser.ts";
import { eventually, SECRET } from "../../support/processes/processes.ts";

if (!CHROMIUM) console.warn("skipped the tests of the pages in a browser: chromium is not installed");

useDashboard();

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
});
