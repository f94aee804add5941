import {
  accessForms,
  bucketForms,
  keyForms,
  lockForms,
  objectForms,
  policyForms,
  serviceForms,
  settingForms,
} from "../processes/console-forms.ts";
import { ConsoleSite } from "../processes/console-site.ts";

export const site = new ConsoleSite();
export const GROUPS = [
  objectForms,
  accessForms,
  settingForms,
  bucketForms,
  keyForms,
  policyForms,
  lockForms,
  serviceForms,
].map((of) => of(site));
export const FORMS = GROUPS.flat();
type Form = (typeof FORMS)[number];

const MASTER_KEY = Buffer.from("a master key of thirty-two bytes").toString("base64");
export const useSite = () => site.useNodes(2, { CASK_ENCRYPTION_KEYS: MASTER_KEY });

export const LOSSES = {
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

export function testTakesEffectOnce(forms: readonly Form[], send: (button: string | RegExp) => Promise<void>): void {
  test.each(forms)("$name takes effect once, and says so", async (form) => {
    await send(await form.fill());
    await site.see(form.says);
    expect(await site.page.locator("#problem").count()).toBe(0);
    expect(JSON.stringify(await form.state())).toMatch(form.effect);
  });
}

export function testOutdated(forms: readonly Form[]): void {
  test.each(forms)("$name changes nothing after another client has changed its subject", async (form) => {
    const button = await form.fill();
    await form.interfere();
    const before = await form.state();
    await site.submit(button);
    await site.see(form.refusal ?? "has changed since the page was loaded");
    expect(await form.state()).toEqual(before);
  });
}
