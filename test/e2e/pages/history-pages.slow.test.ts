import * as S3 from "@aws-sdk/client-s3";
import type { Browser, Page } from "playwright-core";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import {
  accessibilityProblems,
  CHROMIUM,
  launchBrowser,
  openPage,
  settingLine,
} from "../../support/processes/browser.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";

if (!CHROMIUM) console.warn("skipped the tests of the history in the console: chromium is not installed");

let node: StartedNode;
let browser: Browser;
let page: Page;
let problems: string[];
let cask: Cask;

const button = (name: string | RegExp) => page.getByRole("button", { name, exact: true });
const see = (text: string | RegExp) => page.getByText(text).first().waitFor();
const expectAccessible = async () => expect(await accessibilityProblems(page)).toEqual([]);

async function textsIn(bucket: string): Promise<Record<string, string | undefined>> {
  const texts: Record<string, string | undefined> = {};
  for await (const { name } of cask.bucket(bucket).list())
    texts[name] = await (await cask.bucket(bucket).get(name))?.text();
  return texts;
}

(CHROMIUM ? describe : describe.skip)("the history in the console", () => {
  beforeAll(async () => {
    const CASK_ACCESS_KEYS = "writer:secret-of-writer:admin,reader:secret-of-reader:read,anonymous::read:site";
    node = await startNode({ CASK_ACCESS_KEYS, CASK_S3_API_PORT: "0" });
    cask = new Cask({ nodes: node.url, token: "secret-of-writer" });
    browser = await launchBrowser();
    ({ page, problems } = await openPage(browser, { extraHTTPHeaders: { authorization: "Bearer secret-of-writer" } }));
  }, 60_000);
  afterEach(() => expect(problems.filter((problem) => !problem.startsWith("Failed to load resource"))).toEqual([]));
  afterAll(async () => {
    await browser?.close();
    await node?.stop();
  });

  it("shows the progress of a long search for changes, which can be stopped", async () => {
    await cask.bucket("large").put("a", "text");
    await page.goto(`${node.url}/files/large/?as_of=${new Date().toISOString()}`);
    await page.route(/&changes=/, (route) => route.fulfill({ json: { files: [], next: "some/key" } }));
    await button("Roll back…").click();
    await see("Checked up to some/key");
    await button("Stop").click();
    await see("Nothing was changed: the search was stopped.");
    await page.unrouteAll();
  });

  it("shows a folder at a time, asks before a rollback, and undoes it", async () => {
    const docs = cask.bucket("docs");
    for (const name of ["f/deleted", "f/sub/re#placed", "f/same", "outside"]) await docs.put(name, "good");
    const at = (await docs.versions({ prefix: "outside" }).next()).value.since;
    const before = await textsIn("docs");
    await docs.delete("f/deleted");
    for (const name of ["f/sub/re#placed", "f/added", "outside"]) await docs.put(name, "junk");
    const after = await textsIn("docs");
    await page.goto(`${node.url}/files/docs/?prefix=f/`);
    await page.getByRole("link", { name: "History" }).click();
    await see("The latest changes");
    expect(await button("Roll back…").count()).toBe(0);
    await Promise.all([
      page.waitForURL(/as_of=2/),
      page
        .getByRole("link", { name: /^Before/ })
        .last()
        .click(),
    ]);
    await see("There were no objects here at that time.");
    await button("Roll back…").click();
    expect(await button("Roll back").isDisabled()).toBe(true);
    await page.getByLabel("Delete all objects").check();
    expect(await button("Roll back").isDisabled()).toBe(false);
    await page.goto(`${node.url}/files/docs/?prefix=f/&as_of=${at}`);
    expect(await page.locator("tbody th").allTextContents()).toEqual([
      "sub/ changed since",
      "added added since",
      "deleted deleted since",
      "same",
    ]);
    await button("Roll back…").press("Enter");
    await see("bring back 1 object, replace 1 object and delete 1 object");
    expect(await page.locator("#message li").allTextContents()).toEqual([
      "delete added",
      "replace sub/re#placed",
      "bring back deleted",
    ]);
    await expectAccessible();
    expect(await textsIn("docs")).toEqual(after);
    await button("Roll back").press("Enter");
    await see("Rolled back 3 objects.");
    expect(await textsIn("docs")).toEqual({ ...before, outside: "junk" });
    expect(await page.locator("tbody th").allTextContents()).toEqual(["sub/", "deleted", "same"]);
    await button("Undo").press("Enter");
    await button("Roll back").press("Enter");
    await see("Rolled back 3 objects.");
    expect(await textsIn("docs")).toEqual(after);
  }, 60_000);

  it("shows versions, locks, rules and their space, and restores a version of a deleted file", async () => {
    const s3 = s3ClientFor(node.s3Url);
    const Bucket = "locked";
    const Key = "a.txt";
    await s3.send(new S3.CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
    const Rules = [
      {
        ID: "tidy",
        Status: "Enabled" as const,
        Filter: { Prefix: "tmp/" },
        NoncurrentVersionExpiration: { NoncurrentDays: 9 },
      },
    ];
    await s3.send(new S3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
    await s3.send(new S3.PutObjectCommand({ Bucket, Key, Body: "first", ObjectLockLegalHoldStatus: "ON" }));
    await cask.bucket(Bucket).put(Key, "second");
    await cask.bucket(Bucket).delete(Key);
    await page.goto(`${node.url}/files/locked/?details=a.txt`);
    await see("The object was deleted");
    await button(/^Restore the version/)
      .last()
      .press("Enter");
    await see("Restored that version.");
    await see("legal hold");
    await expectAccessible();
    expect(await textsIn(Bucket)).toEqual({ [Key]: "first" });
    const path = await page
      .getByRole("link", { name: /^Download the version/ })
      .nth(1)
      .getAttribute("href");
    expect(await (await page.request.get(node.url + path)).text()).toBe("second");
    await page.goto(`${node.url}/files/locked/?settings`);
    await settingLine(page, "Lifecycle rules").click();
    await see("(prefix tmp/): Noncurrent versions are deleted after 9 days.");
    await see("On, without a default retention");
    await expectAccessible();
    await cask.bucket("site").put("a", "1234");
    await cask.bucket("site").delete("a");
    await page.goto(node.url);
    await see("take 11 bytes in 2 versions");
    await see(/Overwritten and deleted objects take \d+ bytes/);
    await expectAccessible();
  }, 60_000);

  it("shows visitors and readers no history, and lets them change nothing", async () => {
    const ask = (path: string, by?: string, init: RequestInit = {}) => {
      const headers = { accept: "text/html", ...(by && { authorization: `Bearer secret-of-${by}` }) };
      return fetch(`${node.url}/files/site/${path}`, { headers, ...init });
    };
    for (const text of ["withdrawn", "public"]) await cask.bucket("site").put("index", text);
    expect(await (await ask("")).text()).not.toContain("History");
    for (const path of ["?as_of=", "?details=index"]) {
      expect((await ask(path)).status).toBe(401);
      expect(await (await ask(path, "reader")).text()).not.toMatch(/Roll back|Restore|9 bytes/);
    }
    expect((await ask("?as_of=2020-01-01T00:00", "reader")).status).toBe(403);
    expect((await ask("?details=index", "reader")).status).toBe(200);
    expect((await ask("?details=index", "reader", { method: "POST", body: "action=restore&version=1" })).status).toBe(
      403,
    );
    for (const time of ["soon", "2999-01-01T00:00"]) expect((await ask(`?as_of=${time}`, "writer")).status).toBe(400);
  });
});
