import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { BOSS } from "../../support/access/policies.ts";
import { CHROMIUM, launchBrowser, logIn, menuOf, openPage, settingLine } from "../../support/processes/browser.ts";
import { FIREFOX, Firefox } from "../../support/processes/firefox.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";
import { selfSignedFiles } from "../../support/self-signed.ts";

const hasTools = CHROMIUM && FIREFOX && spawnSync("nginx", ["-v"]).status === 0;
if (!hasTools) console.warn("skipped the tests of the console behind nginx: they need nginx, chromium and firefox");

const TAGS = "<Tagging><TagSet><Tag><Key>other</Key><Value>1</Value></Tag></TagSet></Tagging>";

const folders = new TemporaryFolders();
let nodes: StartedNode[] = [];
let nginx: ChildProcess;
let url: string;

/** The balancer of docs/tls.md, with TLS, in front of the main ports. It sends each request to the next node. */
function configuration(port: number): string {
  const [, documented = ""] = /```nginx\n(upstream cask_s3 .*?)```/s.exec(readFileSync("docs/tls.md", "utf8")) ?? [];
  const { cert, key } = selfSignedFiles("rsa");
  const hosts = nodes.map((node) => new URL(node.url).host);
  const adapted = documented
    .replace("listen 80;", `listen 127.0.0.1:${port} ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};`)
    .replaceAll(/server 10\.0\.0\.\d:\d+;/g, () => `server ${hosts.shift()};`);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  return `daemon off;
    ${process.getuid?.() === 0 ? "user root;" : ""}
    pid nginx.pid;
    error_log error.log;
    events {}
    http { access_log off; ${temporary.join(" ")} ${adapted} }`;
}

function s3For(bucket: string) {
  return (method: string, path: string, body = "", who = BOSS) =>
    sendSigned(nodes[0]!.s3Url, { method, path: `/${bucket}${path}`, body }, who);
}

(hasTools ? describe : describe.skip)("three nodes behind nginx with TLS", () => {
  beforeAll(async () => {
    nodes = await startNodes(3, {
      CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
      CASK_S3_API_PORT: "0",
      CASK_TLS_PROXY: "true",
    });
    await untilFormed(nodes);
    const [port] = (await freePorts(1)) as [number];
    url = `https://127.0.0.1:${port}`;
    const folder = await folders.make();
    writeFileSync(join(folder, "nginx.conf"), configuration(port));
    nginx = spawn("nginx", ["-p", folder, "-c", join(folder, "nginx.conf")], { stdio: "inherit" });
    await until("nginx listens", async () => {
      const socket = connect(port, "127.0.0.1");
      await once(socket, "connect");
      return socket.destroy().destroyed;
    });
  }, 90_000);
  afterAll(async () => {
    nginx?.kill("SIGTERM");
    await Promise.all([...nodes.map((node) => node.stop()), folders.removeAll()]);
  });

  describe("in Chromium", () => {
    const bucket = "chromium";
    let browser: Browser;
    let page: Page;
    const button = (name: string) => page.getByRole("button", { name, exact: true });
    const see = (text: string) => page.getByText(text).first().waitFor();
    const s3 = s3For(bucket);

    beforeAll(async () => {
      browser = await launchBrowser();
      ({ page } = await openPage(browser, { ignoreHTTPSErrors: true }));
      page.setDefaultTimeout(30_000);
      await s3("PUT", "");
      await page.goto(`${url}/login/`);
      await logIn(page, "boss");
    }, 90_000);
    afterAll(() => browser?.close());

    test("the dashboard is live", async () => {
      await page.goto(url);
      await page.getByText("Live", { exact: true }).waitFor();
      expect(await page.locator("#health").innerText()).toContain("3 of 3 nodes are alive");
    }, 60_000);

    test("uploads, deletes, restores, moves and shares a text", async () => {
      const file = join(await folders.make(), "a.txt");
      writeFileSync(file, "héllo");
      await page.goto(`${url}/files/${bucket}/`);
      await page.getByLabel("Upload files").setInputFiles(file);
      await see("Uploaded a.txt.");
      await menuOf(page, "a.txt").click();
      await button("Delete a.txt").click();
      await button("Undo").dblclick();
      await see("Restored a.txt.");
      await page.goto(`${url}/files/${bucket}/?details=a.txt`);
      await page.getByLabel("New object key").fill("2026/");
      await button("Rename or move").dblclick();
      await see("Moved the object here.");
      expect((await s3("GET", "?list-type=2")).body.match(/<Key>[^<]*/g)).toEqual(["<Key>2026/a.txt"]);
      await page.waitForLoadState();
      await button("Share").click();
      await see("Everybody with the link");
      const link = await page.getByLabel("Link", { exact: true }).inputValue();
      expect(link.startsWith(url)).toBe(true);
      for (const node of nodes) expect(await (await fetch(link.replace(url, node.url))).text()).toBe("héllo");
    }, 90_000);

    test("refuses an outdated form, and saves the present one", async () => {
      await page.goto(`${url}/files/${bucket}/?settings`);
      await settingLine(page, "Tags").click();
      await s3("PUT", "?tagging", TAGS);
      await page.getByLabel("Key of tag 1").fill("mine");
      await button("Save Tags").click();
      await see("has changed since the page was loaded");
      await page.getByLabel("Key of tag 2").fill("mine");
      await button("Save Tags").click();
      await see("Saved.");
      expect((await s3("GET", "?tagging")).body.match(/<Key>/g)).toHaveLength(2);
    }, 60_000);

    test("shows the same secret if the form of a new key is sent again", async () => {
      await page.goto(`${url}/keys/`);
      await page.getByLabel("Name", { exact: true }).fill(bucket);
      await page.getByLabel("Other buckets").fill(bucket);
      await button("Review access…").click();
      await button("Create access key").waitFor();
      const first = await page.evaluate<string>(`fetch("/keys/", {
        method: "POST",
        headers: { accept: "text/html" },
        body: new URLSearchParams(new FormData(document.querySelector("main form"))),
      }).then((response) => response.text())`);
      await button("Create access key").dblclick();
      const secret = await page.locator("#secret").innerText();
      expect(first).toContain(secret);
      expect((await s3("PUT", "/b", "text", { name: bucket, secret })).status).toBe(200);
    }, 60_000);
  });

  describe("in Firefox", () => {
    const s3 = s3For("firefox");
    let firefox: Firefox;

    beforeAll(async () => {
      await s3("PUT", "");
      firefox = await Firefox.launch(await folders.make());
      await firefox.goto(`${url}/login/`);
      await firefox.fill("[name=name]", BOSS.name);
      await firefox.fill("[name=secret]", BOSS.secret);
      await firefox.click("#login button");
      await firefox.see("Log out");
    }, 120_000);
    afterAll(() => firefox?.close());

    test("the dashboard is live", async () => {
      await firefox.goto(url);
      await firefox.see("Live");
      expect(await firefox.textOf("document.querySelector('#health').innerText")).toContain("3 of 3 nodes are alive");
    }, 60_000);

    test("uploads, deletes, restores, moves and shares a text", async () => {
      const file = join(await folders.make(), "a.txt");
      writeFileSync(file, "héllo");
      await firefox.goto(`${url}/files/firefox/`);
      await firefox.chooseFile("#upload [multiple]", file);
      await firefox.see("Uploaded a.txt.");
      await firefox.click(".menu summary");
      await firefox.click(".menu [name=delete]");
      await firefox.see("Deleted a.txt.");
      await firefox.click("#message button", 2);
      await firefox.see("Restored a.txt.");
      await firefox.goto(`${url}/files/firefox/?details=a.txt`);
      await firefox.fill("[name=name]", "2026/");
      await firefox.click("[value=move]", 2);
      await firefox.see("Moved the object here.");
      expect((await s3("GET", "?list-type=2")).body.match(/<Key>[^<]*/g)).toEqual(["<Key>2026/a.txt"]);
      await firefox.click("#share");
      await firefox.see("Everybody with the link");
      const link = await firefox.textOf("document.querySelector('dialog input').value");
      await firefox.goto(link.replace(url, nodes[1]!.url));
      await firefox.see("héllo");
    }, 120_000);

    test("refuses an outdated form, and saves the present one", async () => {
      await firefox.goto(`${url}/files/firefox/?settings#tags`);
      await s3("PUT", "?tagging", TAGS);
      await firefox.fill("[aria-label='Key of tag 1']", "mine");
      await firefox.click("#tags button");
      await firefox.see("has changed since the page was loaded");
      await firefox.fill("[aria-label='Key of tag 2']", "mine");
      await firefox.click("#tags button");
      await firefox.see("Saved.");
      expect((await s3("GET", "?tagging")).body.match(/<Key>/g)).toHaveLength(2);
    }, 60_000);

    test("shows the secret of a new key after a double click", async () => {
      await firefox.goto(`${url}/keys/`);
      await firefox.fill("[name=name]", "firefox");
      await firefox.fill("[name=buckets]", "firefox");
      await firefox.click("[value=review]");
      await firefox.see("will be able to do");
      await firefox.click("main button.primary", 2);
      await firefox.see("Created the access key firefox.");
      const secret = await firefox.textOf("document.querySelector('#secret').innerText");
      expect((await s3("PUT", "/b", "text", { name: "firefox", secret })).status).toBe(200);
    }, 60_000);
  });
});
