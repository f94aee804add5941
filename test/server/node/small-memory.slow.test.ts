import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";
import { memorySizes } from "../../../src/core/memory/budget.ts";
import { TRANSFERS, type Transfer, WAITING_DOWNLOADS_MIN_COUNT } from "../../../src/core/memory/transfers.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { until } from "../../support/processes/processes.ts";

const LARGE = randomBytes(1_200_000);
const COPY = { method: "PUT", headers: { "x-amz-copy-source": "/bucket/large" } };
const UPLOAD: Transfer = { direction: "upload", sizeBytes: LARGE.length, bufferedBytes: () => null };
const DOWNLOAD: Transfer = { ...UPLOAD, direction: "download" };
/** So many large transfers fill the smallest allowance. */
const ALLOWED_COUNT = 2;
let node: StartedNode;

const s3 = (key: string, init?: RequestInit) => fetch(`${node.s3Url}/bucket/${key}`, init);

function takeAllowance() {
  const ends = Array.from({ length: ALLOWED_COUNT }, () => TRANSFERS.tryBegin(UPLOAD));
  return ends.filter((end) => end !== null);
}

beforeAll(async () => {
  // Without free memory, no transfer begins beyond the allowance.
  jest.spyOn(TRANSFERS["options"], "containerRoomBytes").mockReturnValue(0);
  node = await startNode({ CASK_MEMORY: "1MiB", CASK_CACHE_BYTES: "100000", buckets: ["bucket"] });
  await s3("large", { method: "PUT", body: LARGE });
});

afterEach(() =>
  until("the whole allowance is free again", async () => {
    const ends = takeAllowance();
    for (const end of ends) end();
    return ends.length === ALLOWED_COUNT;
  }),
);

afterAll(() => node.stop());

test("more uploads, copies and downloads than fit into the allowance all succeed", async () => {
  const client = async (_: unknown, i: number) => {
    expect((await s3(`new${i}`, { method: "PUT", body: LARGE })).status).toBe(200);
    expect(await (await s3(`copy${i}`, COPY)).text()).toContain("<ETag>");
    expect(LARGE.equals(await (await s3(`copy${i}`)).bytes())).toBe(true);
  };
  await Promise.all(Array.from({ length: 3 * ALLOWED_COUNT }, client));
});

test("a transfer that fails, or whose client leaves while it waits, frees its memory", async () => {
  const headers = { "content-md5": Buffer.alloc(16).toString("base64") };
  expect((await s3("bad", { method: "PUT", body: LARGE, headers })).status).toBe(400);
  const ends = takeAllowance();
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
  const ends = takeAllowance();
  const uploads = Array.from({ length: memorySizes().waitingUploadCount }, () => TRANSFERS.wait(UPLOAD));
  const downloads = Array.from({ length: WAITING_DOWNLOADS_MIN_COUNT }, () => TRANSFERS.wait(DOWNLOAD));
  const waiting = [...uploads, ...downloads].map((transfer) => transfer.then((end) => end()));
  for (const init of [{ method: "GET" }, { method: "PUT", body: LARGE.subarray(0, 70_000) }, COPY]) {
    const response = await s3(init.method === "GET" ? "large" : "refused", init);
    expect(response.status).toBe(503);
    expect(await response.text()).toContain("<Code>SlowDown</Code>");
  }
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  expect(metrics).toContain(`cask_transfers_waiting{direction="upload"} ${uploads.length}\n`);
  expect(metrics).toContain("cask_transfers_refused 3\n");
  expect((await s3("small", { method: "PUT", body: "text" })).status).toBe(200);
  expect(await (await s3("small")).text()).toBe("text");
  expect((await s3("large", { headers: { range: "bytes=0-9" } })).status).toBe(206);
  expect((await s3("large", { method: "HEAD" })).status).toBe(200);
  for (const end of ends) end();
  await Promise.all(waiting);
});

test("uploads whose clients pause leave the allowance to others", async () => {
  jest.spyOn(TRANSFERS["options"], "containerRoomBytes").mockReturnValue(10 * 2 ** 20);
  const headers = { expect: "100-continue", "content-length": LARGE.length };
  const uploads = [
    request(`${node.s3Url}/bucket/paused1`, { method: "PUT", headers }),
    request(`${node.s3Url}/bucket/paused2`, { method: "PUT", headers }),
    request(node.url, { method: "POST", headers }),
  ];
  await Promise.all(uploads.map((upload) => once(upload, "continue")));
  expect(LARGE.equals(await (await s3("large")).bytes())).toBe(true);
  for (const upload of uploads) {
    const [response] = await once(upload.end(LARGE), "response");
    expect(response.resume().statusCode).toBe(200);
  }
});

test("CASK_CACHE_BYTES wins over the budget", async () => {
  expect(await (await fetch(`${node.url}/status/`)).text()).toMatch(/"max_bytes": ?100000\b/);
});
