import { dropFiles, node, openBucket, useFilesPage } from "../../support/pages/files-page-site.ts";
import { CHROMIUM, menuOf } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the files page: chromium is not installed");

/** More than the requests that a browser keeps waiting. */
const MANY = 2_000;

useFilesPage();

(CHROMIUM ? describe : describe.skip)("the files page", () => {
  test("uploads thousands of files with few requests at a time", async () => {
    const page = await openBucket("many");
    let active = 0;
    let most = 0;
    page.on("request", () => {
      most = Math.max(most, ++active);
    });
    page.on("requestfinished", () => active--);
    await dropFiles(page, MANY, "new");
    await page.getByText(`Uploaded ${MANY.toLocaleString("en")} objects.`).waitFor({ timeout: 100_000 });
    expect(most).toBeLessThanOrEqual(6);
    expect(await page.locator("#files tbody tr").count()).toBe(MANY);
    await page.goto(`${node.url}/files/many/?limit=1000`);
    expect(await page.locator("#files tbody tr").count()).toBe(1_000);
    await page.getByRole("link", { name: "Next page" }).click();
    await menuOf(page, "999.txt").waitFor();
    expect(await page.locator("#files tbody tr").count()).toBe(MANY - 1_000);
  }, 120_000);
});
