import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { accessibilityProblems, launchBrowser, menuOf, openPage, settingLine, tabTo } from "../processes/browser.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";

export const PART_BYTES = 2 ** 20;
const headers = { authorization: "Bearer secret-of-boss" };
const folders = new TemporaryFolders();

export let node: StartedNode;
let browser: Browser;
export let page: Page;
let problems: string[];
/** Each test has its own. */
export let bucket: string;
let bucketCount = 0;
/** A folder `trip` on the disk. */
export let trip: string;

export const ask = (path: string, init: RequestInit = {}) =>
  fetch(`${node.url}/files/${bucket}/${path}`, { headers, ...init });
export const button = (name: string) => page.getByRole("button", { name, exact: true });
export const link = (name: string) => page.getByRole("link", { name, exact: true });
export const field = (name: string) => page.getByLabel(name, { exact: true });
export const see = (text: string | RegExp) => page.getByText(text).waitFor();
export const expectAccessible = async () => expect(await accessibilityProblems(page)).toEqual([]);
export const choose = (name: string, buffer: Buffer) =>
  field("Upload files").setInputFiles({ name, mimeType: "video/mp4", buffer });

/** Each file contains its name. */
export async function openWith(names: readonly string[], query = ""): Promise<void> {
  for (const name of names) await ask(encodeURIComponent(name), { method: "PUT", body: `<${name}>` });
  await page.goto(`${node.url}/files/${bucket}/${query}`);
}

export async function storedNames(): Promise<string[]> {
  return ((await (await ask("")).json()) as { files: { name: string }[] }).files.map(({ name }) => name);
}

/** Lets the test decide when requests go on. */
async function hold(url: RegExp) {
  const reached = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  await page.route(url, async (route) => {
    reached.resolve();
    await released.promise;
    await route.continue();
  });
  return { reached: reached.promise, release: released.resolve };
}

/** Starts a node and a browser for a group, and gives each test its own `page` and `bucket`. */
export function useConsole(): void {
  beforeAll(async () => {
    const CASK_ACCESS_KEYS = "boss:secret-of-boss:admin,reader:secret-of-reader:read";
    const secret = { CASK_CLUSTER_SECRET: "a-cluster-secret" };
    node = await startNode({
      ...secret,
      CASK_ACCESS_KEYS,
      CASK_MAX_UPLOAD_SIZE: `${PART_BYTES}`,
      CASK_S3_API_PORT: "0",
    });
    browser = await launchBrowser();
    trip = join(await folders.make(), "trip");
    mkdirSync(join(trip, "day 1"), { recursive: true });
    for (const name of ["map", "day 1/ü#?.txt"]) writeFileSync(join(trip, name), name);
  });
  beforeEach(async () => {
    bucket = `bucket-${++bucketCount}`;
    const options = { extraHTTPHeaders: headers, permissions: ["clipboard-read", "clipboard-write"] };
    ({ page, problems } = await openPage(browser, options));
  });
  afterEach(async () => {
    await page.context().close();
    expect(problems.filter((problem) => !problem.startsWith("Failed to load resource"))).toEqual([]);
  });
  afterAll(async () => {
    await browser?.close();
    await Promise.all([node?.stop(), folders.removeAll()]);
  });
}

type Device = "keyboard" | "mouse";

export function inputOf(device: Device) {
  const isMouse = device === "mouse";
  const press = async (element: Locator, key = "Enter") => {
    if (isMouse) return element.click();
    await tabTo(element);
    await page.keyboard.press(key);
  };
  const follow = (element: Locator) => Promise.all([page.waitForEvent("load", { timeout: 30_000 }), press(element)]);
  const type = async (element: Locator, text: string) => {
    await press(element, "End");
    await page.keyboard.type(text);
  };
  return { isMouse, press, follow, type };
}

export function describeCommonTasks(device: Device): void {
  describe(`with the ${device}`, () => {
    const { isMouse, press, follow, type } = inputOf(device);

    test("uploads a folder, and shows its size", async () => {
      await openWith([]);
      const chooser = page.waitForEvent("filechooser");
      await press(isMouse ? page.getByText("Upload a folder") : field("Upload a folder"));
      await (await chooser).setFiles(trip);
      await see("Uploaded 2 objects.");
      expect(await storedNames()).toEqual(["trip/day 1/ü#?.txt", "trip/map"]);
      await press(button("Show size of trip/"));
      await see("17 bytes");
    });

    test("downloads and deletes a selection, and restores all with one Undo", async () => {
      const names = ["a\r", "b", "f/1", "f/g/2", "f2"];
      await openWith(names);
      await press(field("Select f/"), "Space");
      if (isMouse) await field("Select b").click({ modifiers: ["Shift"] });
      else for (const key of ["ArrowDown", "Space", "ArrowDown", "Space"]) await page.keyboard.press(key);
      await see("3 of 4 selected");
      await expectAccessible();
      const archive = async (element: Locator) => {
        const [saved] = await Promise.all([page.waitForEvent("download"), press(element)]);
        const zip = readFileSync(await saved.path());
        return [saved.suggestedFilename(), ...names.filter((name) => zip.includes(`<${name}>`))];
      };
      await press(menuOf(page, "f/"));
      expect(await archive(link("Download f/"))).toEqual(["f.zip", "f/1", "f/g/2"]);
      expect(await archive(button("Download selected"))).toEqual([`${bucket}.zip`, "a\r", "b", "f/1", "f/g/2"]);
      await press(button("Delete selected"));
      await see("Deleted 4 objects.");
      expect([await storedNames(), await field("Select f2").isChecked()]).toEqual([["f2"], false]);
      await press(button("Undo"));
      await see("Restored 4 objects.");
      expect(await storedNames()).toEqual(names);
    });

    test("deletes a folder, and restores its files later", async () => {
      await openWith(["f/", "f/1"]);
      await press(menuOf(page, "f/"));
      await press(button("Delete f/"));
      await see("Deleted 2 objects.");
      await follow(link("Deleted objects"));
      await press(field("Select all"), "Space");
      await press(button("Restore selected"));
      await see("Restored 2 objects.");
      expect(await storedNames()).toEqual(["f/", "f/1"]);
    });

    test("sorts by name, size and time", async () => {
      for (const name of ["c", "aa", "bbb"]) await openWith([name]); // not in the same millisecond
      const orders = [];
      for (const title of ["Name", "Size", "Modified", "Modified"]) {
        if (orders.length === 2) await openWith(["aa"]);
        await follow(link(title));
        orders.push((await page.getByRole("rowheader").allTextContents()).join(" "));
      }
      expect(orders).toEqual(["c bbb aa", "bbb aa c", "aa bbb c", "c bbb aa"]);
    });

    test("copies a link that works without an access key", async () => {
      await openWith(["report"]);
      await press(menuOf(page, "report"));
      await press(button("Share report"));
      await see("Everybody with the link");
      await (isMouse ? page.getByLabel("Valid for").selectOption("1d") : page.keyboard.press("ArrowUp"));
      await see("Everybody with the link");
      await expectAccessible();
      await press(button("Copy"));
      const url = new URL(await page.evaluate<string>("navigator.clipboard.readText()"));
      expect(await (await fetch(url)).text()).toBe("<report>");
      expect((Number(url.searchParams.get("until")) - Date.now() / 1_000) / 86_400).toBeCloseTo(1, 1);
    });

    test("cancels an upload in parts, and tries it again", async () => {
      await openWith([]);
      const { release } = await hold(/part=3/);
      await choose("film", randomBytes(3 * PART_BYTES));
      await see("film: 2 MiB of 3 MiB sent, 2 MiB stored with replicas");
      await see(/iB\/s · \d+ s left/);
      await expectAccessible();
      const aborted = page.waitForResponse((response) => response.request().method() === "DELETE");
      await press(button("Cancel"));
      await see("film: canceled");
      expect((await aborted).status()).toBe(204);
      expect(await storedNames()).toEqual([]);
      release();
      await press(button("Try again"));
      await see("Uploaded film.");
    });

    test("stops a deletion, and restores what it has deleted", async () => {
      await openWith([..."123456"].map((name) => `f/${name}`));
      const { reached, release } = await hold(/f%2F\d$/);
      await press(menuOf(page, "f/"));
      await press(button("Delete f/"));
      await reached;
      await press(button("Stop"));
      release();
      await see("Stopped. Deleted 4 objects.");
      await press(button("Undo"));
      await see("Restored 4 objects.");
      expect(await storedNames()).toHaveLength(6);
    });

    test("asks before a setting deletes files", async () => {
      await openWith(["a", "b"], "?settings");
      await press(settingLine(page, "Size as a cache"));
      const maxBytes = async () => ((await (await ask("")).json()) as { max_bytes: number | null }).max_bytes;
      for (const [answer, saved] of [
        [link("Cancel"), null],
        [button("Save and delete objects"), 3],
      ] as const) {
        await type(field("Delete old objects above"), "0.000000003");
        await follow(button("Save Size as a cache"));
        await see("deletes 1 object with 3 bytes");
        await follow(answer);
        expect(await maxBytes()).toBe(saved);
      }
    });

    test("copies the secret of a new key, logs in with it, and logs out", async () => {
      await page.goto(`${node.url}/keys/`);
      await type(field("Name"), bucket);
      await type(page.getByLabel("Other buckets"), `${bucket}/f/:add`);
      await follow(button("Review access…"));
      await follow(button("Create access key"));
      await press(button("Copy the secret"));
      const secret = await page.evaluate<string>("navigator.clipboard.readText()");
      await page.context().close();
      ({ page, problems } = await openPage(browser));
      await page.goto(`${node.url}/files/`);
      await type(field("Access key"), bucket);
      await type(field("Secret"), secret);
      await follow(button("Log in"));
      await see(`Logged in as ${bucket}`);
      await follow(link("f/"));
      await choose("new", Buffer.from("new"));
      await see("Uploaded new.");
      await follow(link("Log out"));
      await see("You are logged out.");
      const status = await page.goto(`${node.url}/files/`).then((response) => response?.status(), String);
      expect(String(status)).toMatch(/^401|INVALID_AUTH_CREDENTIALS/);
    });
  });
}
