import {
  ask,
  bucket,
  button,
  describeCommonTasks,
  expectAccessible,
  field,
  inputOf,
  link,
  node,
  openWith,
  page,
  storedNames,
  useConsole,
} from "../../support/pages/console-tasks.ts";
import { CHROMIUM, menuOf, settingLine } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("the console", () => {
  useConsole();
  describeCommonTasks("mouse");

  describe.each(["keyboard", "mouse"] as const)("with the %s", (device) => {
    const { isMouse, press, follow, type } = inputOf(device);

    test("finds a file by a part of its name, makes it public, renames it, and copies it", async () => {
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

    test("creates a bucket, changes all its settings, and deletes it", async () => {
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
});
