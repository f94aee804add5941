import type { Browser, Page } from "playwright-core";
import { CHROMIUM, launchBrowser } from "../processes/browser.ts";
import { type NodeProcess, ProcessCluster } from "../processes/processes.ts";

export let cluster: ProcessCluster;
export let node: NodeProcess;
export let browser: Browser;

/** Starts three nodes and a browser for all tests of a file. */
export function useDashboard(): void {
  beforeAll(async () => {
    if (!CHROMIUM) return;
    cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
    node = cluster.node(0);
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });
}

export const text = (page: Page, selector: string) => page.locator(selector).textContent();

/** On a timeout, the error has the notices that the page shows instead. */
export async function untilHealthy(page: Page, timeout: number): Promise<void> {
  try {
    await page.getByRole("heading", { name: "Healthy" }).waitFor({ timeout });
  } catch (cause) {
    throw new Error(`${page.url()} shows: ${await text(page, "body")}`, { cause });
  }
}
