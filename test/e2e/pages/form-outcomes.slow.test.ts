import { allow, policy } from "../../support/access/policies.ts";
import {
  FORMS,
  GROUPS,
  LOSSES,
  site,
  testOutdated,
  testTakesEffectOnce,
  useSite,
} from "../../support/pages/form-site.ts";
import { CHROMIUM, logIn } from "../../support/processes/browser.ts";
import { openSetting } from "../../support/processes/console-forms.ts";

if (!CHROMIUM) console.warn("skipped the tests of the console's forms: chromium is not installed");

async function fillNewKey(): Promise<void> {
  await site.open("/keys/");
  await site.page.getByLabel("Name", { exact: true }).fill(site.bucket);
  await site.field("Other buckets").fill(site.bucket);
}

(CHROMIUM ? describe : describe.skip)("a form behind a load balancer", () => {
  useSite();

  describe.each(Object.entries(LOSSES))("after %s", (_fault, send) => {
    testTakesEffectOnce(FORMS.slice(0, 2), send);

    test("a new access key shows the secret that works", async () => {
      await fillNewKey();
      await site.submit("Review access…");
      await send("Create access key");
      const secret = await site.page.locator("#secret").innerText();
      expect((await site.s3("PUT /a", "text", {}, { name: site.bucket, secret })).status).toBe(200);
    });
  });

  // The other forms of a group share the code of its first.
  testOutdated(GROUPS.flatMap((forms) => forms.slice(0, 1)));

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
