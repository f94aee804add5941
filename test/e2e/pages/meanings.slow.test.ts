import { allow, forEverybody } from "../../support/access/policies.ts";
import { CHROMIUM, logIn, menuOf, openPage, settingLine } from "../../support/processes/browser.ts";
import { blockOf, lifecycleOf, openSetting, VERSIONING } from "../../support/processes/console-forms.ts";
import { ConsoleSite } from "../../support/processes/console-site.ts";
import { until } from "../../support/processes/processes.ts";

if (!CHROMIUM) console.warn("skipped the tests of what the console accepts and answers: chromium is not installed");

const site = new ConsoleSite();
const rowNames = () => site.page.getByRole("rowheader").allTextContents();

async function savePublicPrefix(prefix: string): Promise<void> {
  await openSetting(site, "Public access");
  await site.field("Public read for some").check();
  await site.field("Prefixes, one").fill(prefix);
  await site.submit("Save Public access");
}

/** Returns the question about the latest version of the object `a`. */
async function askToDeleteLatestVersion(): Promise<string> {
  await site.open("?details=a");
  const button = site.button(/^Delete the version/).first();
  await Promise.all([site.page.waitForEvent("load"), button.click()]);
  return site.page.getByRole("alert").innerText();
}

async function searchFor(text: string): Promise<void> {
  await site.page.getByRole("searchbox").fill(text);
  await site.submit("Search");
}

(CHROMIUM ? describe : describe.skip)("the console", () => {
  site.useNodes(2);

  describe("does what was meant, or refuses", () => {
    test.each([
      ["public", "write public/"],
      ["/public/", "begins with a slash"],
      ["public/ ", "ends with a space"],
    ])("the public prefix “%s”", async (prefix, advice) => {
      await savePublicPrefix(prefix);
      await site.see(advice);
      expect(await site.read("?policy")).toContain("NoSuchBucketPolicy");
    });

    test("a public prefix under the public access block", async () => {
      await site.s3("PUT ?publicAccessBlock", blockOf("RestrictPublicBuckets"));
      await savePublicPrefix("public/");
      await site.see("keeps the bucket private");
      expect(await site.read("?policy")).toContain("NoSuchBucketPolicy");
    });

    test("a lifecycle prefix without its slash", async () => {
      await openSetting(site, "Lifecycle rules");
      await site.page.getByText("New lifecycle rule").click();
      await site.page.getByLabel("Prefix", { exact: true }).fill("tmp");
      await site.field("Days until objects expire").fill("3");
      await site.submit("Add the rule");
      await site.see("also deletes in folders such as tmp-other/");
      expect(await site.read("?lifecycle")).toContain("NoSuchLifecycleConfiguration");
    });

    test("a move to a path, and of a folder", async () => {
      await site.put("a", "f/", "f/1");
      await site.open("?details=a");
      await site.field("New object key").fill("/f/a");
      await site.submit("Rename or move");
      await site.see("begins with a slash");
      await site.open("?details=f/");
      expect(await site.button("Rename or move").count()).toBe(0);
      const form = { action: "move", bucket: site.bucket, name: "g/" };
      expect((await site.page.request.post(site.page.url(), { form })).status()).toBe(400);
      expect(await site.keys()).toEqual(["a", "f/", "f/1"]);
    });

    test("restoring a public version over a private one", async () => {
      await site.s3("PUT /a", "first", { "x-amz-acl": "public-read" });
      await site.s3("PUT /a", "second", { "x-amz-acl": "private" });
      await site.open("?details=a");
      await site.submit(/^Restore the version/);
      expect(await site.isPublic("a")).toBe(false);
      await site.submit("Restore and make public");
      expect(await site.isPublic("a")).toBe(true);
    });

    test("deleting a private version that covers one without an ACL, in a public bucket", async () => {
      await openSetting(site, "Public access");
      await site.page.getByLabel("Public read", { exact: true }).check();
      await site.submit("Save Public access");
      await site.s3("PUT ?versioning", VERSIONING);
      await site.s3("PUT /a", "first");
      await site.s3("PUT /a", "second");
      await site.s3("PUT /a?acl", "", { "x-amz-acl": "private" });
      expect(await askToDeleteLatestVersion()).toContain("That makes the object public");
      expect(await site.isPublic("a")).toBe(false);
      await site.submit("Delete version");
      expect(await site.isPublic("a")).toBe(true);
    });

    test.each([
      ["public-read", true],
      ["private", false],
    ])("deleting the version that covers one with the ACL %s", async (acl, becomesPublic) => {
      await site.s3("PUT ?versioning", VERSIONING);
      await site.s3("PUT /a", "first", { "x-amz-acl": acl });
      await site.s3("PUT /a", "second");
      const question = await askToDeleteLatestVersion();
      expect(question.includes("That makes the object public")).toBe(becomesPublic);
      await site.submit("Delete version");
      expect(await site.isPublic("a")).toBe(becomesPublic);
    });

    test("restoring a version into a bucket that has been deleted since", async () => {
      await site.put("a");
      await site.s3("DELETE /a");
      await site.open("?details=a");
      await site.s3("DELETE");
      await site.submit(/^Restore the version/);
      await site.see("restoring this version creates it again");
      expect((await site.s3("HEAD")).status).toBe(404);
      await site.submit("Restore");
      expect(await site.keys()).toEqual(["a"]);
    });

    test("restoring a folder in which a public object was deleted earlier", async () => {
      await site.s3("PUT /f/leak", "secret", { "x-amz-acl": "public-read" });
      await site.put("f/a", "f/later");
      for (const key of ["f/leak", "f/a"]) await site.s3(`DELETE /${key}`);
      await site.open("?deleted");
      await site.button("Restore the folder f/").click();
      await site.see("Public afterwards, by the ACL of that time: f/leak.");
      await site.button("Cancel").click();
      expect(await site.keys()).toEqual(["f/later"]);

      await site.button("Restore the folder f/").click();
      await site.button("Restore 2 objects").waitFor();
      await site.s3("DELETE /f/later");
      await site.button("Restore 2 objects").click();
      await site.see("Restored 2 objects.");
      expect(await site.keys()).toEqual(["f/a", "f/leak"]);
    });

    test("a tag without a key", async () => {
      await openSetting(site, "Tags");
      await site.field("Value of tag 1").fill("red");
      await site.submit("Save Tags");
      await site.see("the tag with the value “red” needs a key");
    });

    test("a cache size for a bucket with versioning, without a question first", async () => {
      await site.put("a");
      await openSetting(site, "Size as a cache");
      await site.s3("PUT ?versioning", VERSIONING);
      await site.page.getByLabel("Delete old objects above", { exact: true }).fill("0.000000001");
      await site.submit("Save Size as a cache");
      await site.see("can't have both versioning and max_bytes");
    });

    test.each([
      ["boss", "", "the access key boss already exists"],
      ["new", "soon", "Expires after: expected a time"],
    ])("the review of the access key %s that expires after “%s”", async (name, time, problem) => {
      await site.open("/keys/");
      await site.page.getByLabel("Name", { exact: true }).fill(name);
      await site.field("Expires after").fill(time);
      await site.field("Other buckets").fill("docs");
      await site.submit("Review access…");
      await site.see(problem);
    });

    test("disabling one's own key, after which its dashboard turns into the login page", async () => {
      const name = site.bucket;
      await site.operate("POST /keys/", { name, right: "admin", buckets: "*", key_secret: `secret-of-${name}` });
      const { page } = await openPage(site.browser);
      await page.goto(`${site.nodes[0]!.url}/login/`);
      await logIn(page, name);
      await page.goto(`${site.nodes[0]!.url}/keys/?name=${name}`);
      const dashboard = await page.context().newPage();
      await dashboard.goto(site.nodes[0]!.url);
      await dashboard.getByText("Live", { exact: true }).waitFor();
      await page.getByRole("button", { name: `Disable ${name}` }).click();
      await page.getByRole("button", { name: `Disable ${name} and log out` }).click();
      await dashboard.getByRole("heading", { name: "Log in" }).waitFor();
      await page.context().close();
    });
  });

  describe("gives the right answer", () => {
    test("about the expiry that applies", async () => {
      await site.s3("PUT ?lifecycle", lifecycleOf({ "": 10, "tmp/": 1 }));
      await openSetting(site, "Expiry");
      await site.page.getByLabel("Delete objects after", { exact: true }).fill("30");
      await site.submit("Save Expiry");
      expect(await settingLine(site.page, "Expiry").textContent()).toContain(
        "After 10 days by a lifecycle rule, for some objects earlier",
      );
      await site.open();
      await site.see("objects expire after 10 d or earlier");
    });

    test.each(["without", "with"])("about deleted objects %s versioning, and restores their folder", async (how) => {
      if (how === "with") await site.s3("PUT ?versioning", VERSIONING);
      await site.put("f/cat", "f/g/dog", "live-cat", "other");
      const uploadedMs = Date.now();
      await until("the clock has moved on", async () => Date.now() > uploadedMs + 20);
      for (const key of ["f/cat", "f/g/dog", "other"]) await site.s3(`DELETE /${key}`);
      await site.open("?deleted");
      const time = await site.page.locator("tbody time").first().getAttribute("datetime");
      expect(Date.parse(time!)).toBeGreaterThan(uploadedMs + 10);
      await searchFor("cat");
      expect(await rowNames()).toEqual(["f/cat"]);
      await site.open("?deleted");
      await site.button("Restore the folder f/").click();
      await site.button("Restore 2 objects").click();
      await site.see("Restored 2 objects.");
      expect(await site.keys()).toEqual(["f/cat", "f/g/dog", "live-cat"]);
    });

    test("to a search for a hash in an object key", async () => {
      const commit = "0123456789abcdef0123456789abcdef01234567";
      await site.put(`builds/app-${commit}.tar`);
      for (const page of ["", "/files/"]) {
        await site.open(page);
        await searchFor(commit);
        expect(await rowNames()).toEqual([`builds/app-${commit}.tar`]);
      }
    });

    test("about the replicas of a blob, also if its hash is pasted with spaces", async () => {
      await site.open("/upload/");
      await site.field("File, up to").setInputFiles({ name: "a", mimeType: "text/plain", buffer: Buffer.from("blob") });
      await site.submit("Upload");
      const hash = await site.page.locator("a.mono").innerText();
      await site.page.getByText("show its replicas").click();
      await site.see("There should be");
      await site.open("/files/");
      await searchFor(` ${hash} `);
      await site.see("There should be");
    });

    test("through a share link on another node, until it expires", async () => {
      await site.s3("PUT /a.txt", "héllo", { "content-type": "text/plain" });
      const share = async (time: string) =>
        JSON.parse(await site.operate(`GET /files/${site.bucket}/?share=a.txt&for=${time}`));
      const { page } = await openPage(site.browser);
      await page.goto(site.nodes[1]!.url + (await share("1h")).path);
      expect(await page.locator("body").innerText()).toBe("héllo");
      const { path, expires } = await share("1s");
      await until("the link has expired", async () => Date.now() > Date.parse(expires));
      await page.goto(site.nodes[1]!.url + path);
      expect(await page.locator("main").innerText()).toMatch(/^This link does not work\s+The link has expired/);
      await page.context().close();
    });

    test.each([
      ["text/markdown", "text/markdown; charset=utf-8"],
      ["text/plain; charset=iso-8859-1", "text/plain; charset=iso-8859-1"],
      ["text/html", "text/html"],
    ])("about the charset of a shared %s", async (stored, sent) => {
      await site.s3("PUT /a", "text", { "content-type": stored });
      const { path } = JSON.parse(await site.operate(`GET /files/${site.bucket}/?share=a&for=1h`));
      const response = await fetch(site.nodes[0]!.url + path, { method: "HEAD" });
      expect(response.headers.get("content-type")).toBe(sent);
    });

    test("behind the link to the metrics", async () => {
      await site.open();
      const [response] = await Promise.all([
        site.page.waitForResponse(/metrics/),
        site.page.getByRole("link", { name: "metrics" }).click(),
      ]);
      expect(response.status()).toBe(200);
    });

    test("about public folders", async () => {
      await site.put("open/a", "part/open/a", "shut/a");
      await site.s3(
        "PUT ?policy",
        forEverybody(allow("GetObject", `${site.bucket}/open/* ${site.bucket}/part/open/*`)),
      );
      await site.open();
      expect(await rowNames()).toEqual(["open/ public", "part/ partly public", "shut/"]);
    });

    test("about a selected object that is gone", async () => {
      await site.put("a", "b");
      await site.open();
      await menuOf(site.page, "b").waitFor();
      await site.s3("DELETE /b");
      await site.field("Select all").check();
      await site.submit("Download selected");
      await site.see(`${site.bucket}/b no longer exists`);
    });

    test("to a check of a request that names a path or an ARN", async () => {
      await site.operate("POST /keys/", { name: site.bucket, right: "read", buckets: "photos" });
      for (const resource of ["/photos/cat.txt", "arn:aws:s3:::photos/cat.txt"]) {
        await site.open(`/keys/can/?name=${site.bucket}&action=s3:GetObject&place=${resource}`);
        await site.see(/^Yes: /);
      }
    });
  });
});
