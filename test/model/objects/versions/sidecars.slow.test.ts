import { rm } from "node:fs/promises";
import { join } from "node:path";
import { Uploads } from "../../../../src/model/objects/uploads.ts";
import { Sidecars } from "../../../../src/model/objects/versions/sidecars.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { until } from "../../../support/processes/processes.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const SECRET = "not-a-secret-change-me";

let root: string;
let node: StartedNode;
beforeEach(async () => {
  root = await folders.make();
  await start();
  await s3("PUT", "docs");
  await enableVersioning();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await node.stop();
  await folders.removeAll();
});

async function start(): Promise<void> {
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "1MiB" };
  node = await startNode({ ...disk, CASK_S3_API_PORT: "0", CASK_CLUSTER_SECRET: SECRET });
}

async function s3(method: string, path: string, body: string | null = null, headers = {}) {
  const answer = await fetch(`${node.s3Url}/${path}`, { method, body, headers });
  const [id, etag] = ["x-amz-version-id", "etag"].map((name) => answer.headers.get(name));
  return { status: answer.status, id, etag, text: await answer.text() };
}

const enableVersioning = () =>
  s3("PUT", "docs?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>");

async function read(path: string): Promise<string | number> {
  const { status, text } = await s3("GET", path);
  return status === 200 ? text : status;
}

async function putInParts(path: string, content: string) {
  const upload = /<UploadId>(.*?)</.exec((await s3("POST", `${path}?uploads`)).text)?.[1];
  const { etag } = await s3("PUT", `${path}?partNumber=1&uploadId=${upload}`, content);
  const part = `<Part><PartNumber>1</PartNumber><ETag>${etag}</ETag></Part>`;
  return s3("POST", `${path}?uploadId=${upload}`, `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`);
}

async function scan(method: "GET" | "POST"): Promise<Record<string, unknown>[]> {
  const answer = await fetch(`${node.url}/files-found/`, { method, headers: { "x-cask-cluster-secret": SECRET } });
  return (await answer.text())
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line))
    .filter((line) => !("checked" in line) || line.done || line.error); // a slow scan also reports its progress
}

async function rebuild() {
  await node.stop();
  for (const end of ["", "-wal", "-shm"]) await rm(join(root, `files.sqlite${end}`), { force: true });
  await start();
  const lines = await scan("POST");
  expect(lines.at(-1)).toMatchObject({ unreadable: 0, done: true });
  return lines;
}

const blobCount = async () => (await scan("GET")).at(-1)?.["checked"];
const untilBlobs = (count: number) => until(`the node has ${count} blobs`, async () => (await blobCount()) === count);

test("a rebuild brings delete markers back at their places", async () => {
  const old = await s3("PUT", "docs/deleted", "old");
  const marker = await s3("DELETE", "docs/deleted");
  await s3("PUT", "docs/again", "1");
  await s3("DELETE", "docs/again");
  await s3("PUT", "docs/again", "2");
  expect(await rebuild()).toContainEqual(expect.objectContaining({ id: marker.id, delete_marker: true }));
  expect(await read("docs/deleted")).toBe(404);
  expect(await read("docs/again")).toBe("2");
  expect(await read(`docs/deleted?versionId=${old.id}`)).toBe("old");
  expect(await scan("POST")).toMatchObject([{ found: 0 }]);
});

test("a marker that followed changes with conditions stays the latest version", async () => {
  const first = await s3("PUT", "docs/a", "1");
  const { etag } = await s3("PUT", "docs/a", "2", { "if-match": first.etag });
  expect((await s3("DELETE", "docs/a", null, { "if-match": etag })).status).toBe(204);
  await rebuild();
  expect(await read("docs/a")).toBe(404);
});

test("a rebuild brings a multipart object back, with its id and its ETag", async () => {
  await s3("PUT", "docs/large", "outdated");
  await putInParts("docs/large", "current");
  const before = await s3("GET", "docs/large");
  await rebuild();
  await enableVersioning();
  expect(await s3("GET", "docs/large")).toEqual({ ...before, text: "current" });
});

test("a marker that was removed stays removed, also if a rebuild had brought it back", async () => {
  const markers = [];
  for (const name of ["a", "b"]) {
    await s3("PUT", `docs/${name}`, name);
    markers.push((await s3("DELETE", `docs/${name}`)).id);
  }
  await s3("DELETE", `docs/a?versionId=${markers[0]}`);
  await untilBlobs(3);
  await rebuild();
  expect(await read("docs/a")).toBe("a");
  expect(await read("docs/b")).toBe(404);
  await s3("DELETE", `docs/b?versionId=${markers[1]}`);
  await untilBlobs(2);
});

test("a deletion succeeds if its sidecar can't be stored, and the worker stores it later", async () => {
  await s3("PUT", "docs/a", "a");
  const write = jest.spyOn(Uploads.prototype, "write").mockRejectedValue(new Error("the disk is full"));
  expect((await s3("DELETE", "docs/a")).status).toBe(204);
  write.mockRestore();
  await node.stop();
  await start();
  await untilBlobs(2);
  await rebuild();
  expect(await read("docs/a")).toBe(404);
});

test("the worker deletes a sidecar whose version is gone", async () => {
  const { id } = await s3("DELETE", "docs/a");
  jest.spyOn(Sidecars.prototype, "remove").mockResolvedValue();
  await s3("DELETE", `docs/a?versionId=${id}`);
  expect(await blobCount()).toBe(1);
  await node.stop();
  await start();
  await untilBlobs(0);
});

test("buckets without versioning get no sidecars", async () => {
  await s3("PUT", "plain");
  await putInParts("plain/a", "a");
  await s3("DELETE", "plain/a");
  expect(await blobCount()).toBe(1);
});
