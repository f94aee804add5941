import type { Page } from "playwright-core";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { browser, dropFiles, node, openBucket, useFilesPage } from "../../support/pages/files-page-site.ts";
import { CHROMIUM, logIn, menuOf, openPage } from "../../support/processes/browser.ts";

if (!CHROMIUM) console.warn("skipped the tests of the files page: chromium is not installed");

const KEYS = [
  "boss:secret-of-boss:admin",
  "reader:secret-of-reader:read",
  "painter:secret-of-painter:write:paintings",
  "visitor:secret-of-visitor:read:paintings",
  "anonymous::read:public",
].join();

useFilesPage();

async function store(bucket: string, names: readonly string[], text = "old"): Promise<void> {
  for (const name of names) await fetch(`${node.url}/files/${bucket}/${name}`, { method: "PUT", body: text });
}

async function namesIn(bucket: string): Promise<string[]> {
  const { files } = (await (await fetch(`${node.url}/files/${bucket}/`)).json()) as { files: { name: string }[] };
  return files.map(({ name }) => name);
}

/** Logs in as a browser does, and opens a path. */
async function openAs(at: StartedNode, name: string, path: string): Promise<Page> {
  const { page } = await openPage(browser);
  await page.goto(at.url + path);
  await logIn(page, name);
  return page;
}

(CHROMIUM ? describe : describe.skip)("the files page", () => {
  test("deletes one file when Enter is pressed again on Delete, and restores the last with Undo", async () => {
    await store("letters", ["a", "b", "c", "d"]);
    const page = await openBucket("letters");
    await menuOf(page, "a").click();
    await page.getByRole("button", { name: "Delete a" }).press("Enter");
    await page.keyboard.press("Enter");
    await page.getByText("Deleted a.").waitFor();
    await page.keyboard.press("Enter");
    await menuOf(page, "b").click();
    await page.getByRole("button", { name: "Delete b" }).dblclick();
    await page.getByText("Deleted b.").waitFor();
    expect(await namesIn("letters")).toEqual(["c", "d"]);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await page.getByText("Restored b.").waitFor();
    expect(await namesIn("letters")).toEqual(["b", "c", "d"]);
  });

  test("asks once before it replaces files, and uploads the others", async () => {
    await store("some", ["0.txt", "2.txt"]);
    const page = await openBucket("some");
    const questions: string[] = [];
    page.on("dialog", (dialog) => {
      questions.push(dialog.message());
      void (questions.length === 1 ? dialog.dismiss() : dialog.accept());
    });
    const read = (name: string) => fetch(`${node.url}/files/some/${name}`).then((response) => response.text());
    await dropFiles(page, 3, "new");
    await page.getByText("Uploaded 1.txt.").waitFor();
    expect(await read("0.txt")).toBe("old");
    expect(await read("1.txt")).toBe("new");
    await dropFiles(page, 3, "newer");
    await page.getByText("Uploaded 3 objects.").waitFor();
    expect(await read("0.txt")).toBe("newer");
    expect(await read("1.txt")).toBe("newer");
    expect(questions).toEqual(["Replace 2 objects?", "Replace 3 objects?"]);
  });

  test("lists files that were not uploaded, and tries them again", async () => {
    const page = await openBucket("retries");
    await page.route("**/1.txt", (route) => route.abort());
    await dropFiles(page, 3, "new");
    await page.getByText("Uploaded 2 objects. Not uploaded: 1.txt.").waitFor();
    await page.getByText("1.txt: the connection was lost").waitFor();
    await page.unroute("**/1.txt");
    await page.getByRole("button", { name: "Try again" }).click();
    await page.getByText("Uploaded 1.txt.").waitFor();
    expect(await namesIn("retries")).toEqual(["0.txt", "1.txt", "2.txt"]);
  });

  test("shows each person the buckets and the buttons that the access key allows", async () => {
    const closed = await startNode({ CASK_ACCESS_KEYS: KEYS });
    try {
      const headers = { authorization: "Bearer secret-of-boss" };
      for (const path of ["letters/a", "paintings/a", "public/a"]) {
        await fetch(`${closed.url}/files/${path}`, { method: "PUT", body: "text", headers });
      }
      const shown = async (name: string) => {
        const page = await openAs(closed, name, "/");
        const menu = await page.getByRole("navigation").getByRole("link").allTextContents();
        await page.goto(`${closed.url}/files/`);
        const buckets = await page.locator("tbody th").allTextContents();
        await page.goto(`${closed.url}/files/paintings/`);
        const buttons = await page.locator("main button").allTextContents();
        const mayUpload = (await page.getByLabel("Upload files").count()) === 1;
        return { menu, buckets, buttons, mayUpload };
      };
      const all = ["Buckets", "Status", "Node", "Log"];
      const one = ["Buckets"];
      const every = ["letters", "paintings", "public"];
      const read = ["Search", "Download selected", "Share"];
      const write = ["Search", "New folder", "Download selected", "Delete selected", "Share", "Delete"];
      expect([await shown("boss"), await shown("reader"), await shown("painter"), await shown("visitor")]).toEqual([
        { menu: all.toSpliced(1, 0, "Access keys"), buckets: every, buttons: write, mayUpload: true },
        { menu: all, buckets: every, buttons: read, mayUpload: false },
        { menu: one, buckets: ["paintings", "public"], buttons: write, mayUpload: true },
        { menu: one, buckets: ["paintings", "public"], buttons: read, mayUpload: false },
      ]);
      const { page } = await openPage(browser);
      await page.goto(`${closed.url}/files/public/`);
      expect(await page.locator("main button").allTextContents()).toEqual(read);
      expect(await page.getByText("Deleted objects").count()).toBe(0);
    } finally {
      await closed.stop();
    }
  });
});
