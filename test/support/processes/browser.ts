import { existsSync, readFileSync } from "node:fs";
import type { AxeResults } from "axe-core";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";

/** The headless shell comes first, because it needs far less CPU time. */
const PLACES = [
  "/usr/bin/chromium-headless-shell",
  "/usr/bin/chromium",
  "/usr/bin/chromium-browser",
  "/usr/bin/google-chrome",
];

/** Chromium of the system, or undefined. */
export const CHROMIUM = PLACES.find((path) => existsSync(path));

export function launchBrowser(more: readonly string[] = []): Promise<Browser> {
  if (!CHROMIUM) throw new Error("chromium is not installed");
  return chromium.launch({ executablePath: CHROMIUM, args: ["--no-sandbox", ...more] });
}

/**
 * A page, and everything that its scripts complained about, such as violations of its security
 * policy.
 */
export async function openPage(browser: Browser, options: BrowserContextOptions = {}) {
  const page: Page = await (await browser.newContext(options)).newPage();
  const problems: string[] = [];
  page.on("pageerror", ({ message }) => problems.push(message));
  page.on("console", (message) => {
    if (message.type() === "error") problems.push(message.text());
  });
  return { page, problems };
}

/** `rules`: all if missing. */
export async function accessibilityProblems(page: Page, rules?: readonly string[]): Promise<string[]> {
  await page.evaluate(readFileSync(require.resolve("axe-core/axe.min.js"), "utf8")); // the policy of the pages allows no script element
  const options = JSON.stringify({ runOnly: rules });
  const { violations, passes } = (await page.evaluate(`axe.run(${options})`)) as AxeResults;
  expect(passes.length).toBeGreaterThan(0);
  return violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(" ")}`);
}

/** Presses Tab until the element has the focus. */
export async function tabTo(element: Locator): Promise<void> {
  const handle = await element.elementHandle();
  for (let i = 0; i < 200; i++) {
    if (await handle?.evaluate((each) => each.matches(":focus"))) return;
    await element.page().keyboard.press("Tab");
  }
  throw new Error(`Tab does not reach ${element}`);
}

/** Fills in the page to log in, with the secret `secret-of-<name>`. */
export async function logIn(page: Page, name: string): Promise<void> {
  await page.getByLabel("Access key").fill(name);
  await page.getByLabel("Secret").fill(`secret-of-${name}`);
  await Promise.all([page.waitForEvent("load"), page.getByRole("button", { name: "Log in" }).click()]);
}

/** The button that opens the menu of a row. */
export function menuOf(page: Page, name: string): Locator {
  return page.getByLabel(`Actions for ${name}`, { exact: true });
}

/** The line that opens one of a bucket's settings. */
export function settingLine(page: Page, title: string): Locator {
  return page.locator(".setting > summary", { has: page.getByText(title, { exact: true }) });
}
