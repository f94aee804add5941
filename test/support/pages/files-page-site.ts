import type { Browser, Page } from "playwright-core";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { CHROMIUM, launchBrowser, openPage } from "../processes/browser.ts";

export let node: StartedNode;
export let browser: Browser;

/** Starts an open node and a browser for all tests of a file. */
export function useFilesPage(): void {
  beforeAll(async () => {
    if (!CHROMIUM) return;
    node = await startNode({});
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser?.close();
    await node?.stop();
  });
}

export async function openBucket(bucket: string): Promise<Page> {
  const { page } = await openPage(browser);
  await page.goto(`${node.url}/files/${bucket}/`);
  return page;
}

/** Drops files as a person does. `count`: their names are numbers. */
export async function dropFiles(page: Page, count: number, text: string): Promise<void> {
  await page.evaluate(`{
    const dataTransfer = new DataTransfer();
    for (let i = 0; i < ${count}; i++) dataTransfer.items.add(new File(["${text}"], i + ".txt"));
    document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true, cancelable: true }));
  }`);
}
