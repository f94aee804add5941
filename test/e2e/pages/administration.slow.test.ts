import { allow, policy } from "../../support/access/policies.ts";
import {
  describeBucketSettings,
  expectKept,
  expectUsable,
  field,
  MARKUP,
  node,
  open,
  page,
  press,
  see,
  useAdministration,
} from "../../support/pages/administration-site.ts";
import { CHROMIUM } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the administration forms: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("administration in the console", () => {
  useAdministration();

  describeBucketSettings("scoped", 390);

  test("an administrator reviews and creates an access key and a service account, and deletes both", async () => {
    await open("boss", 390, "/keys/");
    await expectUsable();
    for (const box of ["docs", "readonly"]) await field(box).check();
    await expectKept("Review access", "Name", "Secret key", "Other buckets");
    await field("Other buckets").clear();
    await field("Name").fill("app");
    await field("Secret key").fill(MARKUP);
    for (const button of ["Review access", "Edit", "Review access"]) await press(button);
    expect(await page.locator(".access tbody tr").allTextContents()).toEqual([
      `docs/*${"Yes".repeat(6)}`,
      `Any other bucketYes${"No".repeat(5)}`,
    ]);
    await expectUsable();
    await press("Create access key");
    expect((await node.s3({ name: "app", secret: MARKUP }, "PUT /docs/a")).status).toBe(200);
    await page.goto(`${node.url}/keys/?name=app`);
    for (const button of ["Detach readonly", "Attach", "Disable app", "Enable app"]) await press(button);
    await see("plus policy: readwrite");
    await page.getByText("New service account").click();
    await expectUsable();
    await expectKept("Review access", "Name", "Policy JSON");
    await field("Name").fill("job");
    await field("Policy JSON").fill(policy(allow("GetObject", "docs/*")));
    for (const button of ["Review access", "Create access key"]) await press(button);
    const job = { name: "job", secret: `${await page.textContent("#secret")}` };
    const status = async (method: string) => (await node.s3(job, `${method} /docs/a`)).status;
    expect(await status("GET")).toBe(200);
    expect(await status("PUT")).toBe(403);
    await page.goto(`${node.url}/keys/?name=app`);
    await page.getByText("Delete…").click();
    await press("Delete app");
    expect(await status("GET")).toBe(403);
  }, 60_000);

  test("a scoped access key starts on its buckets, and can't manage access keys", async () => {
    await open("scoped", 390, "/");
    expect(await page.getByRole("rowheader").allTextContents()).toEqual(["scoped"]);
    await expectUsable();
    expect((await page.goto(`${node.url}/keys/?name=boss`))?.status()).toBe(401);
    const fields = JSON.stringify({ name: "mine", parent: "boss" });
    expect((await node.http({ name: "scoped", secret: "secret-of-scoped" }, "POST /keys/", fields)).status).toBe(403);
  });
});
