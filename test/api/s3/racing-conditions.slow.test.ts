import { hash } from "node:crypto";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { startNodes, untilFormed } from "../../support/processes/local-nodes.ts";

const WRITERS = 12;
const ENCRYPTED = { CASK_ENCRYPTION_KEYS: Buffer.alloc(32, 7).toString("base64"), CASK_ENCRYPT_ALL: "true" };

const etagOf = (body: string) => `"${hash("md5", body)}"`;

describe.each([
  { cluster: "one node", count: 1, settings: {} },
  { cluster: "one node with encryption", count: 1, settings: ENCRYPTED },
  { cluster: "three nodes", count: 3, settings: {} },
])("racing uploads on $cluster", ({ count, settings }) => {
  let nodes: StartedNode[];
  beforeAll(async () => {
    nodes = await startNodes(count, { ...settings, CASK_S3_API_PORT: "0" });
    await untilFormed(nodes);
    expect(await put("", "")).toBe(200);
  });
  afterAll(() => Promise.all(nodes.map((node) => node.stop())));

  async function put(key: string, body: string, headers = {}, writer = 0): Promise<number> {
    const response = await fetch(`${nodes[writer % count]!.s3Url}/docs/${key}`, { method: "PUT", body, headers });
    await response.arrayBuffer();
    return response.status;
  }

  /** Returns how often each status occurred. */
  async function race(key: string, headers: object, bodyOf = (writer: number) => `writer ${writer}`) {
    const uploads = Array.from({ length: WRITERS }, (_, writer) => put(key, bodyOf(writer), headers, writer));
    const counts: Record<number, number> = {};
    for (const status of await Promise.all(uploads)) counts[status] = (counts[status] ?? 0) + 1;
    return counts;
  }

  test("all succeed if the ETag in If-None-Match never matches, whether or not the object exists", async () => {
    const headers = { "if-none-match": etagOf("never stored") };
    expect(await race("never", headers)).toEqual({ 200: WRITERS });
    expect(await race("never", headers)).toEqual({ 200: WRITERS });
  });

  test.each(["", "W/"])("have one winner if If-None-Match has the %sETag of their content", async (mark) => {
    await put("once", "before");
    const headers = { "if-none-match": `"other", ${mark}${etagOf("same")}` };
    expect(await race("once", headers, () => "same")).toEqual({ 200: 1, 412: WRITERS - 1 });
  });

  test("don't make concurrent tagging fail", async () => {
    const tagging = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>";
    await put("tagged", "before");
    let isUploading = true;
    const upload = async () => {
      for (let round = 0; round < 5; round++) await race("tagged", {});
      isUploading = false;
    };
    const tag = async () => {
      while (isUploading) expect(await put("tagged?tagging", tagging)).toBe(200);
    };
    await Promise.all([upload(), tag(), tag(), tag()]);
  });

  test("all succeed if If-Match lists every version", async () => {
    await put("listed", "before");
    const headers = { "if-match": `${etagOf("before")}, ${etagOf("after")}` };
    expect(await race("listed", headers, () => "after")).toEqual({ 200: WRITERS });
  });

  test("have one winner if If-Match lists only the first version", async () => {
    await put("first", "before");
    expect(await race("first", { "if-match": `${etagOf("before")}, "other"` })).toEqual({ 200: 1, 412: WRITERS - 1 });
  });
});
