import { rmSync } from "node:fs";
import { join } from "node:path";
import { CaskError } from "../../../src/core/errors.ts";
import { WORKER_BACKOFF_MAX_MS } from "../../../src/core/limits.ts";
import { BACKLOG_SIZES } from "../../../src/model/metadata/store/backlog/backlog.ts";
import { WriterThread } from "../../../src/model/metadata/store/writer/thread.ts";
import { AS_OPERATOR, DiskNodes } from "../../support/processes/disk-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const OBJECT_COUNT = 20;

const folders = new TemporaryFolders();
let nodes: DiskNodes;

beforeAll(() => Object.assign(BACKLOG_SIZES, { partCount: 2, stepCount: 4, atOnceCount: 10 }));
afterEach(async () => {
  jest.restoreAllMocks();
  await nodes.stop();
  await folders.removeAll();
});

async function send(node: number, path: string, init: RequestInit = {}) {
  const response = await fetch(nodes.urls[node] + path, { ...init, headers: { ...AS_OPERATOR, ...init.headers } });
  return { status: response.status, body: await response.text() };
}

async function putAll(body: string): Promise<void> {
  for (let i = 0; i < OBJECT_COUNT; i++) {
    expect((await send(0, `/files/docs/${i}`, { method: "PUT", body })).status).toBeLessThan(300);
  }
}

/** Lets the disk fail after two steps of a backlog. */
function stopHalfway() {
  const { call } = WriterThread.prototype;
  let stepCount = 0;
  const spy = jest.spyOn(WriterThread.prototype, "call").mockImplementation(function (this: WriterThread, asked) {
    const fails = asked.name === "stepBacklog" && ++stepCount > 2;
    return fails ? Promise.reject(new CaskError("STORAGE_FAILED", "EIO")) : call.call(this, asked);
  });
  return { hasStopped: async () => stepCount > 2, goOn: () => spy.mockRestore() };
}

test.each(["returning", "new"])(
  "a %s node with half a backlog restarts, reports it, and lets its peers answer",
  async (kind) => {
    const folder = await folders.make();
    // A new node is complete after a comparison of its blobs. By default, the next one may be over a minute away.
    nodes = await DiskNodes.start(folder, 3, { CASK_WRITE_QUORUM: "2", CASK_RECONCILE_INTERVAL: "2s" });
    await putAll("old");
    const { key } = JSON.parse((await send(0, "/", { method: "POST", body: "a blob" })).body);
    await nodes.stop([2]);
    if (kind === "new") rmSync(join(folder, "node2"), { recursive: true });
    await putAll("new");
    const { hasStopped, goOn } = stopHalfway();
    await nodes.startOne(2);
    await until("the backlog is half applied", hasStopped);
    await nodes.stop([2]);
    await nodes.startOne(2);
    for (const node of [0, 1, 2]) {
      await until("all nodes have met", async () => {
        return (await nodes.status(node)).members.filter(({ state }) => state === "alive").length === 2;
      });
    }

    await until("it has joined", async () => /is fetching metadata: \d+ % of/.test((await send(2, "/readyz")).body));
    expect((await send(2, "/readyz")).status).toBe(503);
    for (const path of ["/healthz", "/metrics", "/status/?notices", "/files/docs/", `/file/${key}/`]) {
      expect({ path, ...(await send(2, path)) }).toMatchObject({ path, status: 200 });
    }
    expect((await send(2, "/", { headers: { accept: "text/html" } })).body).toMatch(/\d+ % of \d+ rows applied/);
    await until("the CLI shows the progress", async () => /% of \d+ rows applied/.test(await nodes.run("status", 0)));
    expect((await send(2, "/", { method: "POST", body: "another blob" })).status).toBe(200);
    for (let i = 0; i < OBJECT_COUNT; i++) expect((await send(2, `/files/docs/${i}`)).body).toBe("new");
    expect(await (await fetch(`${nodes.s3Url(2)}/docs/0`)).text()).toBe("new");
    expect((await fetch(`${nodes.s3Url(2)}/docs?versions`)).status).toBe(503);
    expect((await fetch(`${nodes.s3Url(2)}/minio/v2/metrics/cluster`)).status).toBe(200);
    expect((await nodes.status(2)).workers.filter(({ lastError }) => lastError?.includes("catching up"))).toEqual([]);

    goOn();
    // The worker that fetches metadata has failed many times in a row, so it may be in its longest pause, with jitter.
    const hasRecovered = async () =>
      (await send(2, "/readyz")).status === 200 && (await nodes.status(2)).names.complete;
    await until("it is ready, and has all metadata", hasRecovered, 1.5 * WORKER_BACKOFF_MAX_MS);
    await nodes.start();
    expect((await send(2, "/files/docs/0", { method: "PUT", body: "newer" })).status).toBeLessThan(300);
  },
  150_000,
);
