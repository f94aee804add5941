import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Browser, Locator, Page } from "playwright-core";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { firstOrAll, nightly } from "../../support/long-run.ts";
import {
  accessibilityProblems,
  CHROMIUM,
  launchBrowser,
  menuOf,
  openPage,
  settingLine,
  tabTo,
} from "../../support/processes/browser.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console: chromium is not installed");

const PART_BYTES = 2 ** 20;
const headers = { authorization: "Bearer secret-of-boss" };
const folders = new TemporaryFolders();

let node: StartedNode;
let browser: Browser;
let page: Page;
let problems: string[];
/** Each test has its own. */
let bucket: string;
let bucketCount = 0;
/** A folder `trip` on the disk. */
let trip: string;

const ask = (path: string, init: RequestInit = {}) =>
  fetch(`${node.url}/files/${bucket}/${path}`, { headers, ...init });
const button = (name: string) => page.getByRole("button", { name, exact: true });
const link = (name: string) => page.getByRole("link", { name, exact: true });
const field = (name: string) => page.getByLabel(name, { exact: true });
const see = (text: string | RegExp) => page.getByText(text).waitFor();
const expectAccessible = async () => expect(await accessibilityProblems(page)).toEqual([]);
const choose = (name: string, buffer: Buffer) =>
  field("Upload files").setInputFiles({ name, mimeType: "video/mp4", buffer });

/** Each file contains its name. */
async function openWith(names: readonly string[], query = ""): Promise<void> {
  for (const name of names) await ask(encodeURIComponent(name), { method: "PUT", body: `<${name}>` });
  await page.goto(`${node.url}/files/${bucket}/${query}`);
}

async function storedNames(): Promise<string[]> {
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

(CHROMIUM ? describe : describe.skip)("the console", () => {
  beforeAll(async () => {
    const CASK_ACCESS_KEYS = "boss:secret-of-boss:admin,reader:secret-of-reader:read";
    const secret = { CASK_CLUSTER_SECRET: "a-cluster-secret", CASK_GOSSIP_PORT: "0" };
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

  describe.each(firstOrAll(1, ["keyboard", "mouse"]))("with the %s", (device) => {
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

    nightly(test)("finds a file by a part of its name, makes it public, renames it, and copies it", async () => {
      await openWith(["f/my-Cat", "dog"]);
      await type(field("Search in this folder"), "cat");
      await follow(button("Search"));
      expect(await page.getByRole("rowheader").allTextContents()).toEqual(["f/my-Cat"]);
      await press(menuOf(page, "f/my-Cat"));
      await follow(link("Details of f/my-Cat"));
      await follow(button("Make public"));
      await expectAccessible();
      await type(page.getByLabel("New object key"), "s");
      await follow(button("Rename or move"));
      await type(page.getByLabel("New object key"), "2");
      await follow(button("Copy"));
      expect(await storedNames()).toEqual(["dog", "f/my-Cats", "f/my-Cats2"]);
      await follow(link("f"));
      expect(await page.getByRole("rowheader").allTextContents()).toEqual(["my-Cats public", "my-Cats2"]);
      await press(menuOf(page, "my-Cats"));
      await follow(link("Details of my-Cats"));
      await follow(button("Make private"));
      expect((await ask("f/my-Cats", { headers: {} })).status).toBe(401);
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

    nightly(test)("creates a bucket, changes all its settings, and deletes it", async () => {
      await page.goto(`${node.url}/files/`);
      await type(page.getByLabel("New bucket"), bucket);
      await follow(button("Create bucket"));
      await openWith(["open/a", "b"]);
      await follow(link("Settings"));
      const anonymous = () =>
        Promise.all(["open/a", "b"].map(async (name) => (await ask(name, { headers: {} })).status));
      await press(settingLine(page, "Public access"));
      await press(field(isMouse ? "Public read" : "Private"), "ArrowDown");
      await follow(button("Save Public access"));
      expect(await anonymous()).toEqual([200, 200]);
      await press(field(isMouse ? "Public read for some prefixes" : "Public read"), "ArrowDown");
      await type(page.getByLabel("Prefixes, one"), "open/");
      await follow(button("Save Public access"));
      expect(await anonymous()).toEqual([200, 401]);

      const amounts = {
        Expiry: "Delete objects after",
        Quota: "Refuse uploads above",
        "Size as a cache": "Delete old objects above",
      };
      for (const [i, [topic, label]] of Object.entries(amounts).entries()) {
        await press(settingLine(page, topic));
        await type(field(label), `${i + 2}`);
        await follow(button(`Save ${topic}`));
      }
      expect(await (await ask("")).json()).toMatchObject({
        ttl: 172_800,
        quota_bytes: 3 * 2 ** 30,
        max_bytes: 2 ** 32,
      });

      const asked = { origin: "https://app.example", "access-control-request-method": "PUT" };
      const preflight = async () =>
        (await fetch(`${node.s3Url}/${bucket}/b`, { method: "OPTIONS", headers: asked })).status;
      await press(settingLine(page, "CORS"));
      await press(page.getByText("Add a rule"));
      await type(page.getByLabel("Allowed origins, separated"), asked.origin);
      await press(field("PUT"), "Space");
      await follow(button("Save CORS"));
      expect(await preflight()).toBe(200);
      await expectAccessible();
      await press(field("Remove this rule"), "Space");
      await follow(button("Save CORS"));
      expect(await preflight()).toBe(403);

      for (const name of await storedNames()) await ask(name, { method: "DELETE" });
      await page.reload();
      await press(settingLine(page, "Delete the bucket"));
      await follow(button(`Delete ${bucket}`));
      expect(page.url()).toBe(`${node.url}/files/`);
      expect(await link(bucket).count()).toBe(0);
    });
  });

  test("uploads a folder that is dropped on the page", async () => {
    await openWith([]);
    const devtools = await page.context().newCDPSession(page);
    const data = { items: [], files: [trip], dragOperationsMask: 1 };
    for (const type of ["dragEnter", "dragOver", "drop"] as const) {
      await devtools.send("Input.dispatchDragEvent", { type, x: 400, y: 300, data });
    }
    await see("Uploaded 2 objects.");
    expect(await storedNames()).toEqual(["trip/day 1/ü#?.txt", "trip/map"]);
  });

  test("goes on after a lost connection, without sending stored parts again", async () => {
    await openWith([]);
    const film = randomBytes(2 * PART_BYTES + 1);
    const sent: string[] = [];
    page.on("requestfinished", (request) => sent.push(...(request.url().match(/part=\d/) ?? [])));
    await page.route(/part=2|healthz/, (route) => route.abort());
    await choose("film", film);
    await see("No connection to the node.");
    await page.unrouteAll();
    await see("Uploaded film.");
    expect(sent.sort()).toEqual(["part=1", "part=2", "part=3"]);
    expect(Buffer.from(await (await ask("film")).arrayBuffer()).equals(film)).toBe(true);
  });

  test.each([
    ["mine", "Uploaded note."],
    ["else", "Uploaded 0 objects."],
  ])("compares the bytes if a repeated upload finds a file that contains %s", async (body, result) => {
    await openWith([]);
    await page.route(
      /note$/,
      async (route) => {
        await ask("note", { method: "PUT", body });
        await route.fulfill({ status: 503 });
      },
      { times: 1 },
    );
    await choose("note", Buffer.from("mine"));
    await see(result);
    expect(await (await ask("note")).text()).toBe(body);
  });

  test("keeps the selection and Undo while rows come and go", async () => {
    await openWith(["a", "b", "c"]);
    await field("Select b").check();
    await menuOf(page, "a").click();
    await button("Delete a").click();
    await see("Deleted a.");
    await choose("d", Buffer.from("new"));
    await see("Uploaded d. Deleted a. Undo");
    expect(await field("Select b").isChecked()).toBe(true);
    expect(await field("Select c").isChecked()).toBe(false);
  });

  test("closes a menu with Escape or a click elsewhere, and when its row shows another object", async () => {
    await openWith(["b", "c"]);
    const upload = () => choose("a", Buffer.from("new")).then(() => see("Uploaded a."));
    for (const close of [() => page.keyboard.press("Escape"), () => page.mouse.click(1, 1), upload]) {
      await menuOf(page, "b").click();
      expect(await button("Delete b").isVisible()).toBe(true);
      await close();
      expect(await page.locator(".menu[open]").count()).toBe(0);
    }
  });

  test("shows each setting in a line, and warns only of those that are on", async () => {
    await openWith(["a"], "?settings");
    expect(await page.locator("main :is(button, .bad, .warn):visible").count()).toBe(0);
    await settingLine(page, "Expiry").click();
    await field("Delete objects after").fill("2");
    await button("Save Expiry").click();
    await see("Saved.");
    expect(await settingLine(page, "Expiry").textContent()).toBe("Expiry After 2 days deletes objects");
  });

  test("does not show the size of a folder that can't be listed", async () => {
    await openWith(["f/1"]);
    await page.route(/prefix=f/, (route) => route.fulfill({ status: 503 }));
    await button("Show size of f/").click();
    await see("unknown: the node answered 503");
  });

  test("shows settings without forms to those who may only read", async () => {
    await page.setExtraHTTPHeaders({ authorization: "Bearer secret-of-reader" });
    await openWith(["a"], "?settings");
    await settingLine(page, "Quota").click();
    await see("It has no quota.");
    expect(await page.locator("form").count()).toBe(0);
    await expectAccessible();
  });
});
