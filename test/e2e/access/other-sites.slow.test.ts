import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { CHROMIUM, launchBrowser, logIn } from "../../support/processes/browser.ts";
import { freePorts } from "../../support/processes/free-ports.ts";

if (!CHROMIUM) console.warn("skipped the test of pages of other sites: chromium is not installed");

/** Its name leads to this machine, as that of an attacker may (DNS rebinding). */
const SITE = "evil.example";
const CONTENT = "content-of-the-owner";
const BOSS = { authorization: `Basic ${Buffer.from("boss:secret-of-boss").toString("base64")}` };

/** Newer browsers would block most of these requests themselves. Others don't. */
const OFF = ["BlockInsecurePrivateNetworkRequests", "PrivateNetworkAccessSendPreflights", "LocalNetworkAccessChecks"];

/** Runs in the page. Returns what its script could read. */
const ATTACK = `async (base) => {
  const deletion = "<Delete><Object><Key>a</Key></Object></Delete>";
  const requests = [
    ...["/", "/docs/a", "/docs", "/files/", "/files/docs/a", "/files/docs/", "/status/", "/log/", "/cache/a", "/_status"]
      .flatMap((path) => [["GET", path], ["GET", path, undefined, "cors"]]),
    ["POST", "/", "theirs"], ["POST", "/upload/", "theirs"], ["POST", "/files/docs/a?undelete", ""],
    ["POST", "/files/docs/old?undelete", ""], ["POST", "/docs?delete", deletion], ["POST", "/docs/b?uploads", ""],
    ["POST", "/drain/", "{}"], ["POST", "/cache/v8/artifacts/events", "[]"],
    ...["/files/docs/a", "/docs/a", "/a", "/cache/a"].flatMap((path) => [["PUT", path, "theirs", "cors"], ["DELETE", path, undefined, "cors"]]),
  ];
  const read = [];
  for (const [method, path, body, mode = "no-cors"] of requests) {
    const init = { method, body, mode, credentials: "include", signal: AbortSignal.timeout(5_000) };
    await fetch(base + path, init).then(async (response) => {
      const text = await response.text();
      if (response.ok || text.includes("${CONTENT}")) read.push([method, path, response.status, text.slice(0, 100)]);
    }).catch(() => undefined);
  }
  return read;
}`;

let site: Server;
let browser: Browser;
beforeAll(async () => {
  if (!CHROMIUM) return;
  site = createServer((_req, res) => void res.setHeader("content-type", "text/html").end("<!doctype html>"));
  await new Promise<void>((resolve) => site.listen(0, "127.0.0.1", resolve));
  browser = await launchBrowser([`--host-resolver-rules=MAP ${SITE} 127.0.0.1`, `--disable-features=${OFF.join()}`]);
});
afterAll(async () => {
  await browser?.close();
  site?.close();
});

/** Everything that a page could change. */
async function stateOf(node: StartedNode): Promise<unknown> {
  const read = async (url: string) => (await fetch(url, { headers: BOSS })).text();
  const { repair } = JSON.parse(await read(`${node.url}/status/`));
  const files = ["docs", "cache", "cockatiel"].map((bucket) => read(`${node.url}/files/${bucket}/`));
  return [
    repair.inventory.keys,
    repair.drain.state,
    ...(await Promise.all(files)),
    await read(`${node.s3Url}/docs?uploads`),
  ];
}

async function attack(page: Page, base: string): Promise<unknown> {
  return page.evaluate(`(${ATTACK})(${JSON.stringify(base)})`);
}

(CHROMIUM ? describe : describe.skip).each([
  ["without access keys", ""],
  ["where everybody may write", "anonymous::write,boss:secret-of-boss:admin"],
  ["with access keys, and a browser that remembers one", "boss:secret-of-boss:admin"],
])("a node %s", (_name, keys) => {
  let node: StartedNode;
  let bases: readonly string[];
  beforeAll(async () => {
    const [cockatiel = 0] = await freePorts(1);
    const ports = { CASK_S3_API_PORT: "0", CASK_COCKATIEL_PORT: String(cockatiel) };
    node = await startNode({ ...ports, CASK_ACCESS_KEYS: keys });
    bases = [node.url, node.s3Url, `http://127.0.0.1:${cockatiel}`];
    const send = (method: string, path: string) =>
      fetch(`${node.url}/files/${path}`, { method, headers: BOSS, body: method === "PUT" ? CONTENT : null });
    for (const path of ["docs/a", "docs/old", "cache/a", "cockatiel/a"]) await send("PUT", path);
    await send("DELETE", "docs/old");
  });
  afterAll(() => node.stop());

  /** The browser has the password and the cookie of a login, and sends both by itself. */
  async function openPage(): Promise<Page> {
    const context = await browser.newContext({ httpCredentials: { username: "boss", password: "secret-of-boss" } });
    const page = await context.newPage();
    if (keys !== "") {
      expect((await page.goto(`${node.url}/?login`))?.status()).toBe(200);
      await page.goto(`${node.url}/login/`);
      await logIn(page, "boss");
    }
    await page.goto(`${node.url}/files/`);
    expect(await page.textContent("main, body")).toContain("docs");
    return page;
  }

  test("gives nothing to a page of another site, and lets it change nothing", async () => {
    const before = await stateOf(node);
    const page = await openPage();
    for (const host of [SITE, "127.0.0.1"]) {
      await page.goto(`http://${host}:${(site.address() as AddressInfo).port}/`);
      for (const base of bases) expect(await attack(page, base)).toEqual([]);
    }
    expect(await stateOf(node)).toEqual(before);
  }, 120_000);

  test("gives nothing to a site whose host name leads to the node", async () => {
    const before = await stateOf(node);
    const page = await openPage();
    for (const base of bases) {
      const own = `http://${SITE}:${new URL(base).port}`;
      await page.route(`${own}/start`, (route) => route.fulfill({ contentType: "text/html", body: "<!doctype html>" }));
      await page.goto(`${own}/start`); // sent by the attacker's server, before the name leads here
      expect(await attack(page, own)).toEqual([]);
    }
    expect(await stateOf(node)).toEqual(before);
  }, 120_000);
});
