import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Browser } from "playwright-core";
import { CHROMIUM, launchBrowser, openPage } from "../../support/processes/browser.ts";
import { INHERITED, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

if (!CHROMIUM) console.warn("skipped the test of the README in a browser: chromium is not installed");

const folders = new TemporaryFolders();
const shells: ChildProcess[] = [];
let browser: Browser | undefined;
afterAll(async () => {
  await browser?.close();
  for (const shell of shells.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)) {
    process.kill(-shell.pid!, "SIGKILL");
    await once(shell, "exit");
  }
  await folders.removeAll();
});

/** Runs a command as in a terminal of its own, and returns a function that gives its output so far. */
function runInTerminal(command: string, cwd: string): () => string {
  const shell = spawn("sh", ["-c", command], { cwd, env: INHERITED, detached: true });
  shells.push(shell);
  let output = "";
  for (const stream of [shell.stdout, shell.stderr]) {
    stream.on("data", (chunk) => {
      output += chunk;
    });
  }
  return () => output;
}

(CHROMIUM ? test : test.skip)(
  "after the README's kill, the dashboard leads back to a healthy cluster",
  async () => {
    const clone = await folders.make();
    for (const name of ["dist", "env", "node_modules"]) symlinkSync(resolve(name), join(clone, name));
    const { scripts } = JSON.parse(readFileSync("package.json", "utf8"));
    const output = runInTerminal(scripts.start.replace("sh deploy/build.sh && ", ""), clone);
    await until("the nodes run", async () => output().includes("In a browser: "));
    browser = await launchBrowser();
    const { page } = await openPage(browser);
    page.setDefaultTimeout(60_000);
    await page.goto(/In a browser: (\S+)/.exec(output())![1]!);
    await page.getByText("3 of 3 nodes are alive").waitFor();

    const [kill] = /^kill .*$/m.exec(readFileSync("README.md", "utf8"))!;
    expect(spawnSync("sh", ["-c", kill], { cwd: clone }).status).toBe(0);
    await page.getByText("2 of 3 nodes are alive").waitFor();
    await page.getByText(/node2 at \S+ has been stopped/).waitFor();
    await page.locator("#nodes tr", { hasText: /node2[\s\S]*stopped for/ }).waitFor();

    const command = await page.locator("#health pre").innerText();
    await until("the terminal has the same advice", async () => output().includes(command));
    runInTerminal(command, "/");
    await page.getByRole("heading", { name: "Healthy" }).waitFor();
    expect(await page.locator("#health").innerText()).toContain("3 of 3 nodes are alive");

    spawnSync("sh", ["-c", kill.replace("node2", "node0")], { cwd: clone });
    await page.getByRole("heading", { name: "Status unknown" }).waitFor();
    expect(await page.locator("main").innerText()).not.toContain("alive");
  },
  180_000,
);
