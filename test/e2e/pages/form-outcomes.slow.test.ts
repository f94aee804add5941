import { allow, policy } from "../../support/access/policies.ts";
import { firstOrAll } from "../../support/long-run.ts";
import { CHROMIUM, logIn } from "../../support/processes/browser.ts";
import {
  accessForms,
  bucketForms,
  keyForms,
  lockForms,
  objectForms,
  openSetting,
  policyForms,
  serviceForms,
  settingForms,
} from "../../support/processes/console-forms.ts";
import { ConsoleSite } from "../../support/processes/console-site.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console's forms: chromium is not installed");

const site = new ConsoleSite();
const GROUPS = [
  objectForms,
  accessForms,
  settingForms,
  bucketForms,
  keyForms,
  policyForms,
  lockForms,
  serviceForms,
].map((of) => of(site));
const FORMS = GROUPS.flat();
/** A short run takes one form of each group, because the others share its code. */
const SOME_FORMS = GROUPS.flatMap((forms) => firstOrAll(1, forms));

const LOSSES = {
  /** The browser repeats the request by itself, or shows its error page, on which people reload. */
  async "a lost response"(button: string | RegExp) {
    site.proxy.loseNextResponse();
    await site.submit(button);
    if (site.page.url().startsWith("chrome-error:")) await site.page.reload();
    expect(site.proxy.lostCount).toBe(1);
  },
  async "a double click"(button: string | RegExp) {
    site.proxy.latencyMs = 150;
    await Promise.all([site.page.waitForEvent("load"), site.button(button).dblclick({ delay: 30 })]);
  },
};

async function fillNewKey(): Promise<void> {
  await site.open("/keys/");
  await site.page.getByLabel("Name", { exact: true }).fill(site.bucket);
  await site.field("Other buckets").fill(site.bucket);
}

(CHROMIUM ? describe : describe.skip)("a form behind a load balancer", () => {
  site.useNodes(2, { CASK_ENCRYPTION_KEYS: Buffer.from("a master key of thirty-two bytes").toString("base64") });

  describe.each(Object.entries(LOSSES))("after %s", (_fault, send) => {
    test.each(firstOrAll(2, FORMS))("$name takes effect once, and says so", async (form) => {
      await send(await form.fill());
      await site.see(form.says);
      expect(await site.page.locator("#problem").count()).toBe(0);
      expect(JSON.stringify(await form.state())).toMatch(form.effect);
    });

    test("a new access key shows the secret that works", async () => {
      await fillNewKey();
      await site.submit("Review access…");
      await send("Create access key");
      const secret = await site.page.locator("#secret").innerText();
      expect((await site.s3("PUT /a", "text", {}, { name: site.bucket, secret })).status).toBe(200);
    });
  });

  test.each(SOME_FORMS)("$name changes nothing after another client has changed its subject", async (form) => {
    const button = await form.fill();
    await form.interfere();
    const before = await form.state();
    await site.submit(button);
    await site.see(form.refusal ?? "has changed since the page was loaded");
    expect(await form.state()).toEqual(before);
  });

  test("a reload through another node does not bring back an access key that has been deleted", async () => {
    await fillNewKey();
    await site.submit("Review access…");
    await site.submit("Create access key");
    const secret = await site.page.locator("#secret").innerText();
    await site.operate("POST /keys/remove/", { name: site.bucket });
    site.proxy.useNextNode();
    await site.page.reload();
    await site.see("was created, but has been deleted or changed since");
    expect((await site.s3("PUT /a", "text", {}, { name: site.bucket, secret })).status).toBe(403);

    await site.submit("Review access…");
    await site.submit("Create access key");
    expect(await site.page.locator("#secret").innerText()).not.toBe(secret);
  });

  test("no access key is created if one of its policies has changed since the review", async () => {
    const store = (resource: string) =>
      site.operate("POST /policies/", { name: site.bucket, policy: policy(allow("GetObject", resource)) });
    await store("docs/*");
    await fillNewKey();
    await site.page.locator(`[name="policy:${site.bucket}"]`).check();
    await site.submit("Review access…");
    await store("*");
    await site.submit("Create access key");
    await site.see("has changed since the review");
    expect(await site.operate("GET /keys/")).not.toContain(`"${site.bucket}"`);
  });

  test("a refused form shows the present state, and can then be saved", async () => {
    const tags = FORMS.find(({ name }) => name === "object tags")!;
    const button = await tags.fill();
    await tags.interfere();
    await site.submit(button);
    expect(await site.field("Key of tag 1").inputValue()).toBe("other");
    await site.field("Key of tag 2").fill("mine");
    await site.submit(button);
    expect(await tags.state()).toMatch(/other.*mine|mine.*other/);
  });

  test("a change of another setting does not outdate a form", async () => {
    const quota = FORMS.find(({ name }) => name === "Quota")!;
    const button = await quota.fill();
    await FORMS.find(({ name }) => name === "CORS")!.interfere();
    await site.submit(button);
    await site.see("Saved.");
  });

  test("New policy refuses the name of a built-in one, and names the keys that have it", async () => {
    await site.operate("POST /keys/", { name: site.bucket, right: "read", buckets: "", policies: "writeonly" });
    const before = await site.operate("GET /policies/");
    const button = await FORMS.find(({ name }) => name === "New policy")!.fill();
    await site.field("Policy name").fill("writeonly");
    await site.submit(button);
    await site.see(`a policy named writeonly exists already, and is attached to ${site.bucket}`);
    expect(await site.field("Policy JSON").inputValue()).toContain("mine");
    expect(await site.operate("GET /policies/")).toBe(before);
  });

  test("the settings of a deleted bucket don't create it", async () => {
    await openSetting(site, "Public access");
    await site.page.getByLabel("Public read", { exact: true }).check();
    await site.s3("DELETE");
    await site.submit("Save Public access");
    await site.see(`the bucket ${site.bucket} does not exist`);
    await site.open("?settings");
    await site.see(`The bucket ${site.bucket} does not exist`);
    expect((await site.s3("HEAD")).status).toBe(404);
  });

  test("a login that has ended in the middle of a form changes nothing, and leads back to the form", async () => {
    const quota = FORMS.find(({ name }) => name === "Quota")!;
    const button = await quota.fill();
    const before = await quota.state();
    const context = site.page.context();
    const expired = (await context.cookies()).map((cookie) => ({
      ...cookie,
      value: cookie.value.replace(/\.\d+\./, ".1."),
    }));
    await context.addCookies(expired);
    await site.submit(button);
    await site.see("You are no longer logged in, so nothing was changed.");
    await logIn(site.page, "boss");
    expect(site.page.url()).toContain(`/files/${site.bucket}/?settings`);
    expect(await quota.state()).toEqual(before);
  });
});
