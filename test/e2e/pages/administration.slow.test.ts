import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { allow, BOSS, forEverybody, type PolicyNode, policy, startPolicyNode } from "../../support/access/policies.ts";
import { firstOrAll } from "../../support/long-run.ts";
import {
  accessibilityProblems,
  CHROMIUM,
  launchBrowser,
  logIn,
  openPage,
  settingLine,
} from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the administration forms: chromium is not installed");

const MARKUP = '"></textarea><i/id="injected">';
const webhook = createServer((_req, res) => res.end());

let node: PolicyNode;
let browser: Browser;
let page: Page;
let problems: string[];

const field = (name: string) => page.getByLabel(new RegExp(`^ ?${name}`)).first();
const see = (text: string) => page.getByText(text).first().waitFor();
const stored = async (path: string) => (await node.s3(BOSS, `GET /${path}`)).body;

async function press(name: string): Promise<void> {
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name }).first().click()]);
  expect(await page.locator("#injected").count()).toBe(0);
}

async function expectUsable(): Promise<void> {
  expect(await accessibilityProblems(page)).toEqual([]);
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(page.viewportSize()?.width);
}

/** Sends markup in these fields, and expects an error and the same text back. */
async function expectKept(button: string, ...labels: string[]): Promise<void> {
  for (const label of labels) await field(label).fill(MARKUP);
  await press(button);
  await see("That failed");
  for (const label of labels) expect(await field(label).inputValue()).toBe(MARKUP);
}

async function open(user: string, width: number, path: string): Promise<void> {
  ({ page, problems } = await openPage(browser, { viewport: { width, height: 800 } }));
  await page.goto(node.url + path);
  await logIn(page, user);
}

(CHROMIUM ? describe : describe.skip)("administration in the console", () => {
  beforeAll(async () => {
    await once(webhook.listen(0, "127.0.0.1"), "listening");
    node = await startPolicyNode({
      CASK_ACCESS_KEYS: "boss:secret-of-boss:admin,scoped:secret-of-scoped:write:scoped",
      CASK_ENCRYPTION_KEYS: Buffer.from("a master key of thirty-two bytes").toString("base64"),
      CASK_WEBHOOKS: `hook=http://127.0.0.1:${(webhook.address() as AddressInfo).port}/`,
    });
    browser = await launchBrowser();
  });
  afterEach(async () => {
    await page.context().close();
    expect(problems.filter((problem) => !problem.startsWith("Failed to load resource"))).toEqual([]);
  });
  afterAll(async () => {
    await browser?.close();
    await node?.stop();
    webhook.close();
  });

  const VISITS = firstOrAll(1, [
    ["scoped", 390],
    ["boss", 1_280],
  ] as const);

  describe.each(VISITS)("as %s, at %i pixels", (user, width) => {
    const bucket = user;

    test("sets the policy, public access block, ownership, encryption, notifications and tags", async () => {
      await open(user, width, `/files/${bucket}/?settings`);
      await see(`The bucket ${bucket} does not exist.`);
      await press(`Create ${bucket}`);
      await settingLine(page, "Bucket policy").click();
      await expectKept("Save Bucket policy", "Policy JSON");
      await field("Policy JSON").fill(forEverybody(allow("GetObject", `${bucket}/${MARKUP}*`)));
      await press("Save Bucket policy");
      await settingLine(page, "Public access").click();
      await see(`${bucket}/${MARKUP}*`);
      await settingLine(page, "Block public access").click();
      await field("Ignore existing").check();
      await press("Save Block public access");
      await settingLine(page, "Object ownership").click();
      await field("Ownership").selectOption("BucketOwnerEnforced");
      await press("Save Object ownership");
      await settingLine(page, "Default encryption").click();
      await field("Encryption type").selectOption("aws:kms");
      await expectKept("Save Default encryption", "Master key name");
      await field("Master key name").clear();
      await press("Save Default encryption");
      await settingLine(page, "Bucket notifications").click();
      await page.getByText("New notification").click();
      await expectKept("Add notification", "Key prefix", "Key suffix");
      await expectUsable();
      await field("s3:ObjectCreated").check();
      await press("Add notification");
      await settingLine(page, "Tags").click();
      await expectKept("Save Tags", "Key of tag 1", "Value of tag 1");
      for (const label of ["Key of tag 1", "Value of tag 1"]) await field(label).fill("team");
      await press("Save Tags");
      const expected = {
        publicAccessBlock: "<IgnorePublicAcls>true",
        ownershipControls: "Enforced",
        encryption: "aws:kms",
        notification: "::hook:",
        tagging: "<Key>team",
      };
      for (const [name, text] of Object.entries(expected)) expect(await stored(`${bucket}?${name}`)).toContain(text);
      await settingLine(page, "Bucket notifications").click();
      await press("Remove notification 1");
      expect(await stored(`${bucket}?notification`)).not.toContain("::hook:");
      await settingLine(page, "Bucket policy").click();
      for (const text of ["injected", "NoSuchBucketPolicy"]) {
        await press("Delete policy");
        expect(await stored(`${bucket}?policy`)).toContain(text);
      }
    }, 60_000);

    test("locks and deletes versions, and is asked first", async () => {
      await open(user, width, `/files/${bucket}/?settings`);
      await settingLine(page, "Versioning").click();
      await press("Enable versioning");
      expect(await stored(`${bucket}?versioning`)).not.toContain("Enabled");
      await press("Enable versioning");
      const name = encodeURIComponent(MARKUP).replaceAll("%2F", "/");
      for (const body of ["first", "second"]) await node.s3(BOSS, `PUT /${bucket}/${name}`, body);
      await settingLine(page, "Object lock").click();
      await field("Default retention").selectOption("GOVERNANCE");
      await field("Retention period").fill("3");
      for (const text of ["NotFound", "<Days>3"]) {
        await press("Enable object lock");
        expect(await stored(`${bucket}?object-lock`)).toContain(text);
      }
      await page.goto(`${node.url}/files/${bucket}/?details=${name}`);
      for (const button of ["Place legal hold", "Delete the version", "Delete version"]) await press(button);
      await see("under a legal hold");
      await expectUsable();
      for (const button of ["Remove legal hold", "Delete the version", "Delete version"]) await press(button);
      expect(await stored(`${bucket}/${name}`)).toBe("first");
      await field("Retention mode").selectOption("COMPLIANCE");
      await field("Retain until").fill("2999-01-02T03:04");
      await press("Save retention");
      await see("not even an administrator");
      await expectUsable();
      await press("Save retention");
      expect(await stored(`${bucket}/${name}?retention`)).toContain("2999-01-02T03:04:00");
    }, 60_000);
  });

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
