import type { Browser, Page } from "playwright-core";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { accessibilityProblems, CHROMIUM, launchBrowser, logIn, openPage } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of a first visit: chromium is not installed");

const SCRIPT = '<script>console.error("the file has run")</script>';

let node: StartedNode;
let browser: Browser;
let page: Page;
let problems: string[];
/** Another address than CASK_BASE_URL. */
let url: string;

const press = (name: string) => page.getByRole("button", { name, exact: true }).click();
const follow = (name: string) => Promise.all([page.waitForEvent("load"), press(name)]);
const see = (text: string | RegExp) => page.getByText(text).first().waitFor();

async function expectUsable(): Promise<void> {
  expect(await accessibilityProblems(page)).toEqual([]);
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(390);
}

async function open(path: string): Promise<void> {
  expect((await page.goto(url + path))?.status()).toBe(401);
  await logIn(page, "boss");
}

(CHROMIUM ? describe : describe.skip)("a visitor with a phone in India", () => {
  beforeAll(async () => {
    node = await startNode({ CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" });
    url = node.url.replace("127.0.0.1", "localhost");
    const docs = new Cask({ nodes: node.url, token: "secret-of-boss" }).bucket("docs");
    await docs.put("a.html", SCRIPT);
    await docs.put("a.svg", `<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9">${SCRIPT}</svg>`);
    browser = await launchBrowser();
  });
  beforeEach(async () => {
    ({ page, problems } = await openPage(browser, {
      viewport: { width: 390, height: 800 },
      timezoneId: "Asia/Kolkata",
    }));
  });
  afterEach(async () => {
    await page.context().close();
    expect(problems.filter((problem) => !problem.startsWith("Failed to load resource"))).toEqual([]);
  });
  afterAll(async () => {
    await browser?.close();
    await node?.stop();
  });

  test.each(["/files/", "/?login"])("logs in with a key in the address of %s, and logs out", async (path) => {
    await page.goto(url.replace("//", "//boss:secret-of-boss@") + path, { waitUntil: "commit" });
    await see("Logged in as boss");
    await page.goto(`${url}/files/`);
    await page.getByRole("link", { name: "Log out" }).click();
    await see("You are logged out.");
    expect((await page.goto(`${url}/files/`))?.status()).toBe(401);
    await expectUsable();
  });

  test("makes a folder, and reads and enters local times", async () => {
    await open("/files/docs/");
    await press("New folder");
    await page.getByLabel("Name", { exact: true }).fill("..");
    await press("Create");
    await see("No folder was made");
    await page.getByLabel("Name", { exact: true }).fill("<b>#?");
    await follow("Create");
    expect(await page.textContent("h1")).toBe("Buckets / docs / <b>#?");
    const local = new Date(Date.parse(`${await page.getAttribute("time", "datetime")}`) + 5.5 * 3_600_000);
    expect(await page.textContent("time")).toBe(`${local.toISOString().slice(0, 16).replace("T", " ")} UTC+5:30`);
    await page.goto(`${url}/files/docs/?as_of=`);
    await page.getByLabel("as it was at (UTC+5:30)").fill("2020-01-02T05:30");
    await follow("Show");
    expect(new URL(page.url()).searchParams.get("as_of")).toBe("2020-01-02T00:00:00.000Z");
  });

  test("sees previews that run nothing, edits tags, and gets links with the browser's address", async () => {
    await open("/files/docs/?details=a.svg");
    await page.evaluate("document.querySelector('#preview img').decode()");
    await page.goto(`${url}/files/docs/?details=a.html`);
    await see(SCRIPT);
    await press("Share");
    await see(/until .* UTC\+5:30/);
    expect(await page.getByLabel("Link").inputValue()).toContain(`${url}/files/docs/a.html?by=boss`);
    await press("Close");
    await page.getByLabel("Key of tag 1").fill("kind");
    await page.getByLabel("Value of tag 1").fill("page");
    await follow("Save tags");
    await see("kind: page");
    await follow("Make public");
    await see(`Public URL: ${url}/files/docs/a.html`);
    await expectUsable();
  });
});
