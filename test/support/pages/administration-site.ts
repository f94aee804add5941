import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { allow, BOSS, forEverybody, type PolicyNode, startPolicyNode } from "../access/policies.ts";
import { accessibilityProblems, launchBrowser, logIn, openPage, settingLine } from "../processes/browser.ts";

export const MARKUP = '"></textarea><i/id="injected">';
const webhook = createServer((_req, res) => res.end());

export let node: PolicyNode;
let browser: Browser;
export let page: Page;
let problems: string[];

export const field = (name: string) => page.getByLabel(new RegExp(`^ ?${name}`)).first();
export const see = (text: string) => page.getByText(text).first().waitFor();
const stored = async (path: string) => (await node.s3(BOSS, `GET /${path}`)).body;

export async function press(name: string): Promise<void> {
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name }).first().click()]);
  expect(await page.locator("#injected").count()).toBe(0);
}

export async function expectUsable(): Promise<void> {
  expect(await accessibilityProblems(page)).toEqual([]);
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(page.viewportSize()?.width);
}

/** Sends markup in these fields, and expects an error and the same text back. */
export async function expectKept(button: string, ...labels: string[]): Promise<void> {
  for (const label of labels) await field(label).fill(MARKUP);
  await press(button);
  await see("That failed");
  for (const label of labels) expect(await field(label).inputValue()).toBe(MARKUP);
}

export async function open(user: string, width: number, path: string): Promise<void> {
  ({ page, problems } = await openPage(browser, { viewport: { width, height: 800 } }));
  await page.goto(node.url + path);
  await logIn(page, user);
}

/** Starts a node, its webhook and a browser for all tests of a group. */
export function useAdministration(): void {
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
}

export function describeBucketSettings(user: string, width: number): void {
  describe(`as ${user}, at ${width} pixels`, () => {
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
}
