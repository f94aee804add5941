import { randomBytes } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import { fetchFile, type NodeProcess, ProcessCluster, post, SECRET, until } from "../../support/processes/processes.ts";

interface CacheStatus {
  readonly cache: { readonly blobs: number; readonly hits: number; readonly misses: number };
}

let cluster: ProcessCluster;
let node: NodeProcess;
beforeAll(async () => {
  const settings = { CASK_CACHE_BYTES: "1MiB", CASK_SEGMENT_THRESHOLD: "0", CASK_CLUSTER_SECRET: SECRET };
  cluster = await ProcessCluster.start(1, settings);
  node = cluster.node(0);
});
afterAll(() => cluster.stop());

const HEADS: Record<string, RequestInit> = {
  GET: {},
  HEAD: { method: "HEAD" },
  "GET of a range": { headers: { range: "bytes=3-9" } },
  "GET of a range beyond the end": { headers: { range: "bytes=30000-" } },
  "GET with another entity tag": { headers: { "if-none-match": '"other"' } },
  "GET without the secret": { headers: { "x-cask-cluster-secret": "" } },
  "GET for another node": { headers: { "x-cask-node": "other" } },
  PATCH: { method: "PATCH" },
};

async function answerTo(path: string, init: RequestInit) {
  const headers = { "x-cask-cluster-secret": SECRET, ...init.headers };
  const answer = await fetch(node.url + path, { ...init, headers });
  // Express may respond with an error before the request was read completely. Then the connection
  // is closed.
  const kept = [...answer.headers].filter(([name]) => !["date", "connection", "keep-alive"].includes(name));
  return { status: answer.status, headers: kept, bytes: Buffer.from(await answer.arrayBuffer()) };
}

describe.each(["file", "local"])(
  "a request to /%s/ that bypasses Express gets the same response as from Express",
  (route) => {
    test.each(Object.entries(HEADS))("%s", async (_name, init) => {
      for (const bytes of [randomBytes(1_000), null]) {
        const key = bytes ? (await post(node, bytes)).key : `sha1:${"0".repeat(40)}`;
        const fast = await answerTo(`/${route}/${key}/`, init);
        const slow = await answerTo(`/${route}/${key.replace(":", "%3A")}/`, init);
        expect({ ...fast, bytes: fast.bytes.toString() }).toEqual({
          ...slow,
          // the message about a wrong method contains the path
          bytes: slow.bytes.toString().replace("%3A", ":"),
          headers: slow.headers.map(([name, value]) =>
            name === "content-length" && init.method === "PATCH" ? [name, String(Number(value) - 2)] : [name, value],
          ),
        });
      }
    });
  },
);

test.each(["batch", "fetch"])("POST /local/%s/ requires the secret although it bypasses Express", async (route) => {
  for (const spelling of [`/local/${route}/`, `/local/${route}`]) {
    const post = (secret: string) =>
      fetch(node.url + spelling, { method: "POST", headers: { "x-cask-cluster-secret": secret }, body: "x" });
    expect((await post("")).status).toBe(403);
    expect((await post(SECRET)).status).toBe(400);
  }
});

test("a cached blob is served without its replica, and its replica is still checked", async () => {
  const bytes = randomBytes(2_000);
  const { key } = await post(node, bytes);
  const [path] = (await node.storedFiles()).filter((file) => file.endsWith(key.slice(7))) as [string];
  const flipped = await readFile(path);
  flipped[7] = (flipped[7] as number) ^ 1;
  await writeFile(path, flipped);
  expect((await fetchFile(node, key)).bytes.equals(bytes)).toBe(true);
  // this endpoint returns the replica, not the cached blob
  expect((await answerTo(`/local/${key}/`, {})).status).not.toBe(200);
  await until(
    "the damage was detected",
    async () => (await answerTo(`/file/${key}/`, { method: "HEAD" })).status === 503,
  );
  expect((await fetchFile(node, key)).bytes.equals(bytes)).toBe(true);
  const { cache } = (await node.status()) as unknown as CacheStatus;
  expect(cache.hits).toBeGreaterThanOrEqual(2);
  expect(await (await fetch(`${node.url}/metrics`)).text()).toMatch(/^cask_cache_hits [1-9]/m);
});
