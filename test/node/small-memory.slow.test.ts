import { randomBytes } from "node:crypto";
import { memorySizes } from "../../src/core/memory/budget.ts";
import { TRANSFERS, WAITING_DOWNLOADS_MIN_COUNT, WAITING_PER_SLOT_COUNT } from "../../src/core/memory/transfers.ts";
import { type StartedNode, startNode } from "../../src/node/start-node.ts";
import { until } from "../support/processes/processes.ts";

const LARGE = randomBytes(1_200_000);
const COPY = { method: "PUT", headers: { "x-amz-copy-source": "/bucket/large" } };
let node: StartedNode;

const s3 = (key: string, init?: RequestInit) => fetch(`${node.s3Url}/bucket/${key}`, init);

function takeFreeSlots() {
  const ends = Array.from({ length: memorySizes().transferCount }, () => TRANSFERS.tryBegin());
  return ends.filter((end) => end !== null);
}

beforeAll(async () => {
  // The process uses more than this, so no transfer gives up its slot early.
  node = await startNode({ CASK_MEMORY: "1MiB", CASK_CACHE_BYTES: "100000", buckets: ["bucket"] });
  await s3("large", { method: "PUT", body: LARGE });
});

afterEach(() =>
  until("all slots are free again", async () => {
    const ends = takeFreeSlots();
    for (const end of ends) end();
    return ends.length === memorySizes().transferCount;
  }),
);

afterAll(() => node.stop());

test("more uploads, copies and downloads than there are slots all succeed", async () => {
  const client = async (_: unknown, i: number) => {
    expect((await s3(`new${i}`, { method: "PUT", body: LARGE })).status).toBe(200);
    expect(await (await s3(`copy${i}`, COPY)).text()).toContain("<ETag>");
    expect(LARGE.equals(await (await s3(`copy${i}`)).bytes())).toBe(true);
  };
  await Promise.all(Array.from({ length: 3 * memorySizes().transferCount }, client));
});

test("a transfer that fails, or whose client leaves while it waits, frees its slot", async () => {
  const headers = { "content-md5": Buffer.alloc(16).toString("base64") };
  expect((await s3("bad", { method: "PUT", body: LARGE, headers })).status).toBe(400);
  const ends = takeFreeSlots();
  const wait = jest.spyOn(TRANSFERS, "wait");
  const leaving = new AbortController();
  const { signal } = leaving;
  const requests = Promise.allSettled([s3("large", { signal }), s3("left", { method: "PUT", body: LARGE, signal })]);
  await until("both wait", async () => wait.mock.calls.length === 2);
  leaving.abort();
  await requests;
  for (const end of ends) end();
});

test("with a full queue, large transfers get SlowDown, and small ones succeed", async () => {
  jest.spyOn(TRANSFERS["options"], "containerRoomBytes").mockReturnValue(0);
  const ends = takeFreeSlots();
  const uploads = Array.from({ length: WAITING_PER_SLOT_COUNT * ends.length }, () => TRANSFERS.wait());
  const downloads = Array.from({ length: WAITING_DOWNLOADS_MIN_COUNT }, () => TRANSFERS.wait({ isDownload: true }));
  const waiting = [...uploads, ...downloads].map((transfer) => transfer.then((end) => end()));
  for (const init of [{ method: "GET" }, { method: "PUT", body: LARGE.subarray(0, 70_000) }, COPY]) {
    const response = await s3(init.method === "GET" ? "large" : "refused", init);
    expect(response.status).toBe(503);
    expect(await response.text()).toContain("<Code>SlowDown</Code>");
  }
  expect((await s3("small", { method: "PUT", body: "text" })).status).toBe(200);
  expect(await (await s3("small")).text()).toBe("text");
  expect((await s3("large", { headers: { range: "bytes=0-9" } })).status).toBe(206);
  expect((await s3("large", { method: "HEAD" })).status).toBe(200);
  for (const end of ends) end();
  await Promise.all(waiting);
});

test("CASK_CACHE_BYTES wins over the budget", async () => {
  expect(await (await fetch(`${node.url}/status/`)).text()).toMatch(/"max_bytes": ?100000\b/);
});
