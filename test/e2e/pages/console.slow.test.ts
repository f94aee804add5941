import { randomBytes } from "node:crypto";
import {
  ask,
  button,
  choose,
  describeCommonTasks,
  expectAccessible,
  field,
  openWith,
  PART_BYTES,
  page,
  see,
  storedNames,
  trip,
  useConsole,
} from "../../support/pages/console-tasks.ts";
import { CHROMIUM, menuOf, settingLine } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console: chromium is not installed");

(CHROMIUM ? describe : describe.skip)("the console", () => {
  useConsole();

  describeCommonTasks("keyboard");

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
