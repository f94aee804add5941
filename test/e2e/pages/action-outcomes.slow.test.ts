import { mkdirSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  publishAndDelete,
  remove,
  site,
  testResetConnections,
  testUndoOfOwnDeletion,
} from "../../support/pages/action-site.ts";
import { CHROMIUM, logIn } from "../../support/processes/browser.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console's actions: chromium is not installed");
const folders = new TemporaryFolders();

function upload(name: string): Promise<void> {
  return site.page
    .getByLabel("Upload files")
    .setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from("héllo") });
}

/** Opens the history at a time after which one object was deleted, one replaced and one added. */
async function askForRollback(): Promise<void> {
  await site.put("deleted", "replaced");
  const { now } = JSON.parse(await site.operate(`GET /files/${site.bucket}/?versions`));
  await site.open(`?as_of=${now}`);
  await site.s3("DELETE /deleted");
  await site.s3("PUT /replaced", "junk");
  await site.put("added");
  await site.button("Roll back…").click();
  await site.button("Roll back").waitFor();
}

(CHROMIUM ? describe : describe.skip)("an action on objects behind a load balancer", () => {
  site.useNodes(2);
  afterAll(() => folders.removeAll());

  testResetConnections(20);

  test("reports an upload whose response was lost, and asks nothing", async () => {
    await site.open();
    site.proxy.loseNextResponse();
    await upload("a.txt");
    await site.see("Uploaded a.txt.");
    expect(site.proxy.lostCount).toBe(1);
    expect((await site.s3("HEAD /a.txt")).headers["content-type"]).toBe("text/plain; charset=utf-8");
  });

  test("counts every step of a rollback whose connections are reset", async () => {
    await askForRollback();
    site.proxy.resetAllAfter(2);
    await site.button("Roll back").click();
    await site.see(/^Rolled back 3 objects. Undo$/);
    expect(site.proxy.lostCount).toBe(1);
    expect(await site.keys()).toEqual(["deleted", "replaced"]);
  });

  test("the Undo of a rollback leaves alone what others have added or changed since", async () => {
    await askForRollback();
    site.proxy.latencyMs = 150;
    await site.button("Roll back").dblclick({ delay: 30 });
    await site.see("Rolled back 3 objects.");
    await site.put("later");
    await site.s3("PUT /replaced", "theirs");
    await site.button("Undo").click();
    await site.see(
      "bring back 1 object, replace 0 objects and delete 1 object. Changed since the rollback, and left alone: replaced.",
    );
    await site.button("Roll back").click();
    await site.see("Rolled back 2 objects.");
    expect(await site.keys()).toEqual(["added", "later", "replaced"]);
    expect(await site.read("/replaced")).toBe("theirs");
  });

  test("a rollback brings back a deleted bucket, whose page says so", async () => {
    await site.put("a");
    const { now } = JSON.parse(await site.operate(`GET /files/${site.bucket}/?versions`));
    await site.s3("DELETE /a");
    await site.s3("DELETE");
    await site.open(`?as_of=${now}`);
    await site.see("does not exist. A rollback creates it.");
    await site.button("Roll back…").click();
    await site.button("Roll back").click();
    await site.see("Rolled back 1 object.");
    expect(await site.keys()).toEqual(["a"]);
  });

  test("Undo restores only the last deletion, also after a double click", async () => {
    await site.put("meant", "f/1", "f/2");
    await site.open();
    await remove("meant");
    await site.see("Deleted meant.");
    await remove("f/");
    await site.see("Deleted 2 objects.");
    site.proxy.latencyMs = 150;
    await site.button("Undo").dblclick({ delay: 30 });
    await site.see(/^Restored 2 objects.$/);
    expect(await site.keys()).toEqual(["f/1", "f/2"]);
  });

  test("a deletion spares what another client has replaced, and does not claim what it has deleted", async () => {
    await site.put("gone", "mine", "replaced");
    await site.open();
    await site.s3("DELETE /gone");
    await site.s3("PUT /replaced", "theirs");
    await site.field("Select all").check();
    await site.button("Delete selected").click();
    await site.see("Not deleted, because changed since the page was loaded: replaced. Deleted mine.");
    expect(await site.keys()).toEqual(["replaced"]);
  });

  testUndoOfOwnDeletion("f/");

  test("a folder's Restore brings back the versions that it has counted", async () => {
    await site.put("f/a");
    await site.s3("DELETE /f/a");
    await site.open("?deleted");
    await site.button("Restore the folder f/").click();
    await site.button("Restore 1 object").waitFor();
    await publishAndDelete("f/a");
    await site.button("Restore 1 object").click();
    await site.see("Restored f/a.");
    expect(await site.read("/f/a")).toBe("f/a");
    expect(await site.isPublic("f/a")).toBe(false);
  });

  test("Undo names an object whose key is in use again, and leaves the newer one", async () => {
    await site.put("a");
    await site.open();
    await remove("a");
    await site.see("Deleted a.");
    await site.s3("PUT /a", "theirs");
    await site.button("Undo").click();
    await site.see("Not restored: a. a: there is a newer object with this key.");
    expect(await site.read("/a")).toBe("theirs");
  });

  test("Undo leaves out what another client has deleted before a request was repeated", async () => {
    await site.put("mine", "theirs");
    await site.open();
    await site.page.route(
      /\/theirs$/,
      async (route) => {
        await site.s3("DELETE /theirs");
        await route.abort();
      },
      { times: 1 },
    );
    await site.field("Select all").check();
    await site.button("Delete selected").click();
    await site.see(/perhaps by another client.*: theirs\. Deleted mine\./);
    await site.button("Undo").click();
    await site.see("Restored mine.");
    expect(await site.keys()).toEqual(["mine"]);
  });

  test("a deletion spares a newer version that has the same content", async () => {
    await site.put("a");
    await site.open();
    await site.put("a");
    await remove("a");
    await site.see("Not deleted, because changed since the page was loaded: a.");
    expect(await site.keys()).toEqual(["a"]);
  });

  test("an upload creates a bucket only if the page has said so", async () => {
    await site.open();
    await site.s3("DELETE");
    await upload("a.txt");
    await site.see(`a.txt: the bucket ${site.bucket} does not exist`);
    expect((await site.s3("HEAD")).status).toBe(404);
    await site.open();
    await site.see("does not exist. An upload creates it.");
    await upload("a.txt");
    await site.see("Uploaded a.txt.");
    expect(await site.page.getByText("does not exist").count()).toBe(0);
  });

  test("names a file that has changed during its upload", async () => {
    const file = join(await folders.make(), "growing.bin");
    writeFileSync(file, "");
    truncateSync(file, 65 * 2 ** 20);
    await site.open();
    // Intercepting a part, with its megabytes, would take seconds.
    const beginsUpload = (url: URL) => url.searchParams.has("uploads");
    await site.page.route(
      beginsUpload,
      async (route) => {
        writeFileSync(file, "changed");
        await route.continue();
      },
      { times: 1 },
    );
    await site.page.getByLabel("Upload files").setInputFiles(file);
    await site.see("growing.bin: the file has been changed");
    expect(await site.keys()).toEqual([]);
  });

  test("keeps the empty subfolder of a dropped folder", async () => {
    const trip = join(await folders.make(), "trip");
    mkdirSync(join(trip, "empty"), { recursive: true });
    writeFileSync(join(trip, "map"), "map");
    await site.open();
    const devtools = await site.page.context().newCDPSession(site.page);
    const data = { items: [], files: [trip], dragOperationsMask: 1 };
    for (const type of ["dragEnter", "dragOver", "drop"] as const) {
      await devtools.send("Input.dispatchDragEvent", { type, x: 400, y: 300, data });
    }
    await site.see("Uploaded 2 objects.");
    expect(await site.keys()).toEqual(["trip/empty/", "trip/map"]);
  });

  test("an upload after a logout in another tab says why it fails", async () => {
    await site.open();
    await site.page.context().clearCookies();
    const [response] = await Promise.all([site.page.waitForResponse(/a\.txt$/), upload("a.txt")]);
    expect(await response.headerValue("www-authenticate")).toMatch(/^Bearer/); // Basic would open a dialog
    await site.see("a.txt: you are not logged in");
    await site.open();
    await logIn(site.page, "boss");
  });
});
