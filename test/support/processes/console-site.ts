import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page } from "playwright-core";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { BOSS } from "../access/policies.ts";
import { type Credentials, sendRaw, sendSigned } from "../s3/signed-request.ts";
import { launchBrowser, logIn, openPage } from "./browser.ts";
import { FaultyProxy } from "./faulty-proxy.ts";
import { startNodes, untilFormed } from "./local-nodes.ts";

/** Nodes behind a `FaultyProxy`, a browser that is logged in as boss, and another client that uses S3. */
export class ConsoleSite {
  nodes: StartedNode[] = [];
  proxy!: FaultyProxy;
  browser!: Browser;
  page!: Page;
  /** Each test has its own. It is also the name of the test's access key and policy. */
  bucket = "";
  private readonly webhook = createServer((req, res) => req.resume().on("end", () => res.end()));
  private problems: string[] = [];
  private bucketCount = 0;

  /** Registers the hooks of a `describe` block. */
  useNodes(count: number, settings: Readonly<Record<string, string>> = {}): void {
    beforeAll(async () => {
      await once(this.webhook.listen(0, "127.0.0.1"), "listening");
      this.nodes = await startNodes(count, {
        ...settings,
        CASK_WEBHOOKS: `hook=http://127.0.0.1:${(this.webhook.address() as AddressInfo).port}/`,
        CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
        CASK_REPLICATION: `${count}`,
        CASK_S3_API_PORT: "0",
        CASK_PUBLIC_METRICS: "none",
      });
      await untilFormed(this.nodes);
      this.proxy = await FaultyProxy.start(this.nodes.map(({ url }) => url));
      this.browser = await launchBrowser();
      ({ page: this.page, problems: this.problems } = await openPage(this.browser));
      await this.page.goto(`${this.proxy.url}/files/`);
      await logIn(this.page, "boss");
    }, 60_000);
    beforeEach(async () => {
      this.proxy.heal();
      this.bucket = `bucket-${++this.bucketCount}`;
      await this.s3("PUT");
    });
    afterEach(() => {
      expect(this.problems.splice(0).filter((problem) => !problem.startsWith("Failed to load resource"))).toEqual([]);
    });
    afterAll(async () => {
      await this.browser?.close();
      await this.proxy?.stop();
      await Promise.all(this.nodes.map((node) => node.stop()));
      this.webhook.close();
    });
  }

  /** Sends a request such as "GET /key?tagging". Its path is relative to the bucket. */
  s3(request: string, body = "", headers = {}, who: Credentials | null = BOSS) {
    const [method = "", path = ""] = request.split(" ");
    const sent = { method, path: `/${this.bucket}${path}`, body, headers };
    const { s3Url } = this.nodes[0] as StartedNode;
    return who ? sendSigned(s3Url, sent, who) : sendRaw(s3Url, sent);
  }

  /** The body of a GET request to S3. That of an error lacks the request id, so that two can be compared. */
  async read(path: string): Promise<string> {
    return (await this.s3(`GET ${path}`)).body.replace(/<RequestId>.*?<\/RequestId>/, "");
  }

  async isPublic(key: string): Promise<boolean> {
    return (await this.s3(`GET /${key}`, "", {}, null)).status === 200;
  }

  /** Each object contains its key. */
  async put(...keys: string[]): Promise<void> {
    for (const key of keys) await this.s3(`PUT /${key}`, key);
  }

  async keys(): Promise<string[]> {
    return [...(await this.read("?list-type=2")).matchAll(/<Key>(.*?)<\/Key>/g)].map(([, key]) => key as string);
  }

  /** Sends JSON to cask's own API, as the CLI does, and returns the body of the response. */
  async operate(request: string, fields?: object): Promise<string> {
    const [method = "", path = ""] = request.split(" ");
    const headers = { authorization: `Bearer ${BOSS.secret}`, "content-type": "application/json" };
    const body = fields ? JSON.stringify(fields) : "";
    const answer = await sendRaw((this.nodes[0] as StartedNode).url, { method, path, body, headers });
    if (answer.status >= 300) throw new Error(answer.body);
    return answer.body;
  }

  /** Opens a path, or a query of the bucket's page. */
  async open(pathOrQuery = ""): Promise<void> {
    const path = pathOrQuery.startsWith("/") ? pathOrQuery : `/files/${this.bucket}/${pathOrQuery}`;
    await this.page.goto(this.proxy.url + path);
  }

  button(name: string | RegExp) {
    return this.page.getByRole("button", { name, exact: true });
  }

  field(label: string) {
    return this.page.getByLabel(label).filter({ visible: true });
  }

  /** Presses a button that leads to another page. */
  async submit(name: string | RegExp): Promise<void> {
    await Promise.all([this.page.waitForEvent("load"), this.button(name).click()]);
  }

  /** On a timeout, the error has what the page shows instead. */
  async see(text: string | RegExp): Promise<void> {
    try {
      await this.page.getByText(text).filter({ visible: true }).first().waitFor();
    } catch (cause) {
      throw new Error(`expected ${text}, but the page shows: ${await this.page.locator("body").innerText()}`, {
        cause,
      });
    }
  }
}
