import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import type { NodeOverview } from "../../../../src/api/schemas/overview.ts";
import { parseOverview } from "../../../../src/api/schemas/overview.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { STOP_TIMEOUT_MS } from "../../../../src/core/limits.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";

const SECRET = "a secret for tests";

/** Updates come at once, not every two seconds. The end of the time for a stop never comes. */
class FastClock extends SystemClock {
  private updates = 0;
  private released = Promise.resolve();

  override timer(ms: number, then: () => void): () => void {
    if (ms === STOP_TIMEOUT_MS) return () => undefined;
    if (ms !== 2_000) return super.timer(ms, then);
    this.updates++;
    return super.timer(1, () => void this.released.then(then));
  }

  /** Delays further updates until the returned function is called. */
  holdUpdates(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.released = promise;
    return resolve;
  }

  async untilNoUpdates(): Promise<void> {
    for (let seen = -1; seen !== this.updates;) {
      seen = this.updates;
      await this.sleep(50);
    }
  }
}

let node: StartedNode;
let clock: FastClock;
beforeEach(async () => {
  clock = new FastClock();
  node = await startNode({ CASK_CLUSTER_SECRET: SECRET }, { clock });
});
afterEach(() => node.stop());

/** Opens the stream of updates. */
async function watch(): Promise<IncomingMessage> {
  const [answer] = (await once(get(`${node.url}/events/`, { agent: false }), "response")) as [IncomingMessage];
  return answer.setEncoding("utf8");
}

/** One chunk may have several events: the later ones are left for the next call. */
async function nextEvent(answer: IncomingMessage): Promise<Record<string, string>> {
  let text = answer.read() ?? "";
  while (!text.includes("\n\n")) {
    await once(answer, "readable");
    text += answer.read() ?? "";
  }
  const end = text.indexOf("\n\n") + 2;
  if (end < text.length) answer.unshift(text.slice(end));
  return JSON.parse(text.slice(0, end).replace(/^data: /, ""));
}

/** Skips the updates from before the first upload. */
async function healthAfterUpload(answer: IncomingMessage): Promise<string> {
  for (;;) {
    const { health = "" } = await nextEvent(answer);
    if (/[1-9] bytes/.test(health)) return health;
  }
}

test("sends all sections at first, then those that changed", async () => {
  const answer = await watch();
  expect(answer.headers["content-type"]).toBe("text/event-stream");
  expect(Object.keys(await nextEvent(answer))).toEqual(["health", "nodes", "storage", "traffic", "work", "operations"]);
  await fetch(`${node.url}/files/docs/a.txt`, { method: "PUT", body: "12345" });
  expect(await healthAfterUpload(answer)).toContain("5 bytes");
  answer.destroy();
});

test("sends all sections to each viewer, also after all others have left", async () => {
  const first = await watch();
  const second = await watch();
  const sections = Object.keys(await nextEvent(first));
  expect(Object.keys(await nextEvent(second))).toEqual(sections);
  for (const answer of [first, second]) answer.destroy();
  await clock.untilNoUpdates();
  const third = await watch();
  expect(Object.keys(await nextEvent(third))).toEqual(sections);
  await fetch(`${node.url}/files/docs/a.txt`, { method: "PUT", body: "1234567" });
  expect(await healthAfterUpload(third)).toContain("7 bytes");
  third.destroy();
});

test("does not replay the last update to a new viewer", async () => {
  const release = clock.holdUpdates();
  const first = await watch();
  await nextEvent(first);
  await fetch(`${node.url}/files/docs/a.txt`, { method: "PUT", body: "12345" });
  const second = await watch();
  release();
  const sections = await nextEvent(second);
  expect(sections["health"]).toContain("5 bytes");
  expect(Object.keys(sections)).toHaveLength(6);
  for (const answer of [first, second]) answer.destroy();
});

test("a node with open dashboards stops at once", async () => {
  const answer = await watch();
  await nextEvent(answer);
  const ended = once(answer.resume(), "end");
  await node.stop();
  await ended;
  node = await startNode();
});

test("serves scripts and styles that browsers keep until they change", async () => {
  const page = await (await fetch(node.url, { headers: { accept: "text/html" } })).text();
  const files = [...page.matchAll(/"(\/assets\/[^"]+)"/g)].map((match) => match[1] as string);
  expect(files).toContain("/assets/dashboard.js");
  for (const file of [...files, "/assets/uplot.js"]) {
    const answer = await fetch(node.url + file);
    expect([file, answer.status]).toEqual([file, 200]);
    const etag = answer.headers.get("etag") as string;
    expect((await fetch(node.url + file, { headers: { "if-none-match": etag } })).status).toBe(304);
  }
  expect((await fetch(`${node.url}/assets/..%2Fassets.ts`)).status).toBe(404);
});

describe("an operation in a browser", () => {
  const pause = (fields: Record<string, string>, headers: Record<string, string> = {}) =>
    fetch(`${node.url}/workers/space/pause/`, {
      method: "POST",
      body: new URLSearchParams(fields),
      headers: { accept: "text/html", ...headers },
      redirect: "manual",
    });

  test("asks for the secret, keeps the other fields, and remembers it in a cookie", async () => {
    const refused = await pause({ note: '"<b>' });
    expect(refused.status).toBe(403);
    const page = await refused.text();
    expect(page).toContain('<form action="/workers/space/pause/" method="post">');
    expect(page).toContain('name="note" value="&quot;&lt;b&gt;"');
    const cookie = (await pause({ secret: SECRET })).headers.get("set-cookie")?.split(";")[0] as string;
    expect((await pause({}, { cookie })).status).toBe(303);
  });

  test("says what to do on a node without a secret", async () => {
    const alone = await startNode();
    const headers = { accept: "text/html" };
    const answer = await fetch(`${alone.url}/workers/space/pause/`, { method: "POST", headers });
    expect(answer.status).toBe(403);
    expect(await answer.text()).toEqual(expect.stringContaining("set CASK_CLUSTER_SECRET"));
    await alone.stop();
  });

  test("is rejected if a page of another site sends it, also with the cookie", async () => {
    const cookie = (await pause({ secret: SECRET })).headers.get("set-cookie")?.split(";")[0] as string;
    expect((await pause({}, { cookie, origin: "http://evil.example" })).status).toBe(403);
  });
});

test("with access keys, readers see the pages, and administrators need no cluster secret", async () => {
  const keys = await startNode({ CASK_ACCESS_KEYS: "ann:reader-secret:read,root:admin-secret:admin" });
  const authorization = `Basic ${btoa("ann:reader-secret")}`;
  const statusOf = async (path: string, init: RequestInit = {}) => {
    const answer = await fetch(keys.url + path, { redirect: "manual", ...init });
    await answer.body?.cancel();
    return answer.status;
  };
  for (const path of ["/", "/events/", "/files/", "/config/", "/log/"]) {
    expect([path, await statusOf(path)]).toEqual([path, 401]);
    expect([path, await statusOf(path, { headers: { authorization } })]).toEqual([path, 200]);
  }
  const pause = (secret: string) => {
    const headers = { authorization, accept: "text/html" };
    return statusOf("/workers/space/pause/", { method: "POST", headers, body: new URLSearchParams({ secret }) });
  };
  expect(await pause("reader-secret")).toBe(403);
  expect(await pause("admin-secret")).toBe(303);
  await keys.stop();
});

describe("what a node tells the dashboards of others", () => {
  const ask = (secret: string) =>
    fetch(`${node.url}/local/overview/`, { method: "POST", headers: { "x-cask-cluster-secret": secret } });

  test("needs the secret, and has the expected form", async () => {
    expect((await ask("wrong")).status).toBe(403);
    const overview = parseOverview((await (await ask(SECRET)).json()) as Record<string, unknown>);
    expect(overview).toMatchObject({ totalBytes: null, scrub: { done: 0 } });
  });

  test("is rejected if a part is missing or has another type", async () => {
    const overview = (await (await ask(SECRET)).json()) as NodeOverview & Record<string, unknown>;
    for (const name of Object.keys(overview)) {
      expect(() => parseOverview({ ...overview, [name]: name === "recovering" ? 1 : "text" })).toThrow(
        "invalid overview",
      );
    }
    expect(() => parseOverview({ ...overview, notices: [{ level: "<b>", text: "" }] })).toThrow("invalid overview");
  });
});
