import * as S3 from "@aws-sdk/client-s3";
import { listOf } from "../../../conformance/steps.ts";
import { AS_OPERATOR, DiskNodes } from "../../../support/processes/disk-nodes.ts";
import { eventually } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";
import { s3ClientFor } from "../../../support/s3/s3-client.ts";

const NEVER_STORED = `sha1:${"1".repeat(40)}`;

const folders = new TemporaryFolders();
let nodes: DiskNodes;
afterEach(async () => {
  await nodes.stop();
  await folders.removeAll();
});

async function ban(key: string, node = 0) {
  const response = await fetch(`${nodes.urls[node]}/file/${key}/`, { method: "DELETE", headers: AS_OPERATOR });
  return { status: response.status, text: await response.text() };
}

describe("on one node", () => {
  beforeEach(async () => {
    nodes = await DiskNodes.start(await folders.make(), 1);
  });

  test("the data of objects in any state is neither listed, counted nor deleted by its hash", async () => {
    const s3 = s3ClientFor(nodes.s3Url());
    const Bucket = "versioned";
    await s3.send(new S3.CreateBucketCommand({ Bucket }));
    await s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: "Enabled" } }));
    for (const bucket of [Bucket, "plain"]) {
      for (const content of ["", "small", "x".repeat(2_000_000)]) await nodes.cask.bucket(bucket).put("a", content);
      await nodes.cask.bucket(bucket).put("deleted", "kept for a rollback");
      await nodes.cask.bucket(bucket).delete("deleted");
    }
    const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key: "running" }));
    await s3.send(new S3.UploadPartCommand({ Bucket, Key: "running", UploadId, PartNumber: 1, Body: "part" }));
    s3.destroy();
    const ofObjects = nodes.storedKeys();
    expect(ofObjects.length).toBeGreaterThanOrEqual(9);

    const blobs = [];
    for (const size of [0, 19, 2_000_000]) blobs.push({ key: (await nodes.cask.store("b".repeat(size))).key, size });
    blobs.sort((a, b) => (a.key < b.key ? -1 : 1));
    expect(await listOf(nodes.cask.blobs())).toEqual(blobs);
    await eventually(async () => expect(await nodes.run("status")).toContain("without replicas: 3 blobs, 1.91 MiB"));

    for (const key of ofObjects) {
      expect(await ban(key)).toEqual({ status: 403, text: expect.stringContaining("cask rm BUCKET/KEY") });
    }
    for (const { key } of blobs) expect((await ban(key)).status).toBe(200);
    expect((await ban(NEVER_STORED)).status).toBe(200);
    expect(await listOf(nodes.cask.blobs())).toEqual([]);
    expect(await nodes.run("verify")).toBe("checked 5 versions: 5 good, 0 damaged, 0 unknown");
  });

  test.each([
    { what: "has a damaged footer", harm: async (key: string) => nodes.damage(key, -1) },
    { what: "is in quarantine", harm: (key: string) => nodes.quarantine(key) },
    { what: "is in quarantine without its footer", harm: (key: string) => nodes.quarantine(key, -1) },
    { what: "is gone", harm: (key: string) => nodes.loseWithoutTrace(key) },
  ])("the data of an object that $what is not taken for a blob", async ({ harm }) => {
    await nodes.cask.bucket("docs").put("a", "content");
    const [key] = nodes.storedKeys() as [string];
    await harm(key);
    expect(await ban(key)).toEqual({ status: 403, text: expect.stringContaining("the object docs/a") });
    const lost = await nodes.run("lost");
    expect(lost).toMatch(/^lost +docs\/a$/m);
    expect(lost).not.toContain(key);
  });

  test("a hash in the user metadata of an object can be banned", async () => {
    await nodes.cask.bucket("docs").put("a", "content", { metadata: { key: NEVER_STORED } });
    expect((await ban(NEVER_STORED)).status).toBe(200);
  });

  test("only operators list blobs, page by page, and the totals are on the dashboard and in the metrics", async () => {
    const keys: string[] = [];
    for (const content of ["a", "b", "c"]) keys.push((await nodes.cask.store(content)).key);
    const [first, second, third] = keys.sort();
    const get = (path: string, headers: Record<string, string> = AS_OPERATOR) =>
      fetch(nodes.urls[0] + path, { headers });
    expect((await get("/blobs/", {})).status).toBe(403);
    expect(await (await get("/blobs/?limit=1")).json()).toEqual({ blobs: [{ key: first, size: 1 }], next: first });
    expect(await (await get(`/blobs/?after=${second}`)).json()).toEqual({
      blobs: [{ key: third, size: 1 }],
      next: null,
    });
    for (const query of ["limit=0", "limit=1001", "after=sha1:1", "prefix=a"]) {
      expect((await get(`/blobs/?${query}`)).status).toBe(400);
    }
    expect(await nodes.run(`ls --by-hash --after ${first}`)).toBe(`${second} 1\n${third} 1`);
    await expect(nodes.run("ls --by-hash docs/")).rejects.toThrow("neither a bucket");

    await eventually(async () => {
      const metrics = (await (await get("/metrics")).text()).split("\n");
      expect(metrics).toEqual(
        expect.arrayContaining(["cask_blobs_stored 3", "cask_blobs_bytes 3", "cask_blobs_estimated 0"]),
      );
    });
    expect(await (await get("/", { accept: "text/html" })).text()).toContain("Blobs by hash</dt><dd>3 <small>3 bytes");
  });
});

test("while the only holder is down, a node that may lack metadata bans no hash and gives no list", async () => {
  const lowQuorum = { CASK_REPLICATION: "1", CASK_NAMES_QUORUM: "write-quorum", CASK_STALE_READS: "always" };
  nodes = await DiskNodes.start(await folders.make(), 2, lowQuorum);
  const keys: string[] = [];
  for (let i = 0; i < 10; i++) keys.push((await nodes.cask.store(`blob ${i}`)).key);
  expect(await listOf(nodes.cask.blobs())).toEqual(keys.sort().map((key) => ({ key, size: 6 })));
  const remote = keys.find((key) => !nodes.holdersOf(key).includes(0)) as string;
  // node0 stops first, so node1 may have taken objects of which it knows nothing.
  await nodes.stop([0]);
  await nodes.stop([1]);
  await nodes.startOne(0);
  expect(await ban(remote)).toEqual({ status: 503, text: expect.stringContaining("may be the data of an object") });
  expect((await fetch(`${nodes.urls[0]}/blobs/`, { headers: AS_OPERATOR })).status).toBe(503);
});
