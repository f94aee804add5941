import { hash } from "node:crypto";
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { requestLosses } from "../../../src/cli/backup/cluster-lists.ts";
import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { listOf } from "../../conformance/steps.ts";
import { TWINS } from "../../support/backup/twins.ts";
import { SECRET, startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";

const TOKEN = "secret-of-boss";
const folders = new TemporaryFolders();
let node: StartedNode;
let client: Cask;
let root: string;
let target: string;
beforeEach(async () => {
  root = await folders.make();
  target = await folders.make();
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_STATE_DIR: root, CASK_KEEP_FREE: "1MiB" };
  node = await startNode({
    ...disk,
    CASK_ACCESS_KEYS: `boss:${TOKEN}:admin`,
    CASK_CACHE_BYTES: "0",
    CASK_S3_API_PORT: "0",
  });
  client = new Cask({ nodes: node.url, token: TOKEN });
});
afterEach(async () => {
  jest.restoreAllMocks();
  await node.stop();
  await folders.removeAll();
});

/** Returns what the command prints, and its exit code unless that is 0. */
async function cask(line: string): Promise<string> {
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation((text) => void lines.push([text].flat().join("\n")));
  jest
    .spyOn(Terminal.prototype, "result")
    .mockImplementation(async (_json, text) => void lines.push([text].flat().join("\n")));
  const words = line.replace("TARGET", target).split(" ");
  await program({ CASK_URL: node.url, CASK_TOKEN: TOKEN }).parseAsync(words, { from: "user" });
  if (process.exitCode) lines.push(`exit ${process.exitCode}`);
  process.exitCode = undefined;
  return lines.join("\n");
}

/** Large enough for a file of its own on the disk. */
const large = (text: string) => text.repeat(1e6);
const hashOf = async (name: string) => hash("sha1", (await (await client.bucket("docs").get(name))?.text()) ?? "");

async function loseLargeBlobs(): Promise<void> {
  const entries = await readdir(join(root, "sha1"), { recursive: true, withFileTypes: true });
  for (const entry of entries) if (entry.isFile()) await rm(join(entry.parentPath, entry.name));
}

test("the cluster reports a lost file by itself, and a restore brings it back", async () => {
  await client.bucket("docs").put("a", large("a"), { metadata: { owner: "Ann" } });
  await client.bucket("docs").put("small", "small");
  await client.bucket("cache").put("entry", large("c"));
  await cask("backup TARGET");
  await loseLargeBlobs();
  await fetch(`${node.url}/files/docs/a`, { headers: { authorization: `Bearer ${TOKEN}` } }).then((r) => r.text());
  await until("it reports the loss", async () =>
    /PROBLEM: .*Lost objects: .* of 1 object\..*exit 1$/s.test(await cask("status")),
  );
  expect(await (await fetch(`${node.url}/metrics`)).text()).toContain("\ncask_files_lost 1\n");
  expect(await cask("lost")).toMatch(/^lost +docs\/a\nno node has the bytes of 1 object: .*\nexit 1$/);
  expect(await cask("backup TARGET")).toMatch(/^WARNING: the cluster can't read 1 object.*\n.*saved 3 files/);
  expect(await cask("restore TARGET")).toMatch(/: restored 1, 2 were there already$/);
  expect(await hashOf("a")).toBe(hash("sha1", large("a")));
  expect((await client.bucket("docs").get("a"))?.headers.get("x-cask-meta-owner")).toBe("Ann");
  expect(await cask("lost")).toBe("no object is lost");
  expect(await cask("status")).not.toContain("Lost objects");
});

test("a lost file keeps its newer attributes, and gets older bytes only with --replace", async () => {
  const docs = client.bucket("docs");
  for (const name of ["a", "b"]) await docs.put(name, large(name));
  await cask("backup TARGET");
  const send = (method: string, path: string, body = "") =>
    sendSigned(node.s3Url, { method, path, body, headers: {} }, { name: "boss", secret: TOKEN });
  await send(
    "PUT",
    "/docs/a?tagging",
    "<Tagging><TagSet><Tag><Key>age</Key><Value>newer</Value></Tag></TagSet></Tagging>",
  );
  for (const name of ["b", "c"]) await docs.put(name, large("x"));
  await loseLargeBlobs();
  expect(await cask("restore TARGET")).toMatch(
    /^PROBLEM: docs\/b: it is lost .*--replace.*\nPROBLEM: the snapshot lacks 1 lost .*\n.*restored 1, .*\nexit 1$/s,
  );
  expect(await hashOf("a")).toBe(hash("sha1", large("a")));
  expect((await send("GET", "/docs/a?tagging")).body).toContain("newer");
  await cask("restore TARGET docs/b --replace");
  expect(await hashOf("b")).toBe(hash("sha1", large("b")));
});

test("a lost object does not get the bytes of an earlier upload that has its SHA-1", async () => {
  const [good, bad] = TWINS.map((twin) => Buffer.concat([twin, Buffer.from(large("x"))])) as [Buffer, Buffer];
  await client.bucket("docs").put("a", good);
  await cask("backup TARGET");
  await client.bucket("docs").put("a", bad);
  await loseLargeBlobs();
  expect(await cask("restore TARGET")).toMatch(/^PROBLEM: docs\/a: it is lost .*--replace.*\nexit 1$/s);
});

test("a restore fails if a lost file is not in the snapshot", async () => {
  await client.bucket("docs").put("small", "small");
  await cask("backup TARGET");
  await client.bucket("docs").put("a", large("a"));
  await loseLargeBlobs();
  expect(await cask("restore TARGET")).toMatch(/^PROBLEM: the snapshot lacks 1 .*\nNOT restored: 1 .*\nexit 1$/s);
});

test("a file on a node that is down is unavailable, not lost", async () => {
  const nodes = await startNodes(2, { CASK_REPLICATION: "1" });
  const [first, second] = nodes as [StartedNode, StartedNode];
  try {
    await untilFormed(nodes);
    const admin = new Cask({ nodes: first.url, headers: { "x-cask-cluster-secret": SECRET } });
    await Promise.all(Array.from({ length: 30 }, (_, i) => admin.bucket("docs").put(String(i), "text")));
    expect(await listOf(requestLosses(admin))).toEqual([]);
    await second.stop();
    expect(new Set((await listOf(requestLosses(admin))).map(({ state }) => state))).toEqual(new Set(["unavailable"]));
  } finally {
    await first.stop();
  }
});

test("a dry run says what a restore does, and --exact restores one file", async () => {
  const docs = client.bucket("docs");
  const put = (text: string) => Promise.all(["a", "a.bak"].map((name) => docs.put(name, text)));
  await put("old");
  await docs.put("b", "old");
  await cask("backup TARGET");
  await put("new");
  await docs.delete("b");
  const texts = () => Promise.all(["a", "a.bak", "b"].map(async (name) => (await docs.get(name))?.text()));
  expect((await cask("restore TARGET --replace --dry-run")).split("\n")).toEqual([
    "would restore docs/a, in place of the current object",
    "would restore docs/a.bak, in place of the current object",
    "would restore docs/b",
    expect.stringMatching(/: would restore 3, 0 were there already$/),
  ]);
  expect(await texts()).toEqual(["new", "new", undefined]);
  await cask("restore TARGET docs/a --replace --exact");
  expect(await texts()).toEqual(["old", "new", undefined]);
  await expect(cask("restore TARGET docs/a. --exact")).rejects.toThrow("has no object docs/a.");
  await expect(cask("restore TARGET docs --exact")).rejects.toThrow("--exact: name an object");
});

test("the list of snapshots needs no contents", async () => {
  await expect(cask("backup list TARGET")).rejects.toThrow("has no snapshots");
  await client.bucket("docs").put("a", "abc");
  await cask("backup TARGET");
  await client.bucket("docs").delete("a");
  await cask("backup TARGET");
  await rm(join(target, "contents"), { recursive: true });
  expect(await cask("backup list TARGET")).toMatch(
    /^SNAPSHOT +CLUSTER +FILES +SIZE +BLOBS\n(\S+) +(\w{8}) +1 +3 bytes +0\n\S+ +\2 +0 +0 bytes +0 +lacks many objects or blobs of \1$/,
  );
});

test("lost versions keep their ids and places, also old ones and those in parts", async () => {
  const headers = { authorization: `Bearer ${TOKEN}` };
  const docs = client.bucket("docs");
  const s3 = (path: string, more = {}) =>
    fetch(`${node.s3Url}${path}`, { method: "PUT", headers: { ...headers, ...more } });
  expect((await s3("/docs", { "x-amz-bucket-object-lock-enabled": "true" })).status).toBe(200);
  const texts = [large("c"), "b".repeat(17 * 2 ** 20), large("a")];
  for (const text of texts.toReversed()) await docs.put("a", text, { inParts: true });
  const versions = async () => (await listOf(docs.versions())).map(({ since: _since, ...rest }) => rest);
  const before = await versions();
  await cask("backup TARGET");
  await loseLargeBlobs();
  expect(await cask("restore TARGET")).toMatch(/: restored 3, 0 were there already$/);
  expect(await versions()).toEqual(before);
  for (const [i, { version_id: version }] of before.entries())
    expect((await (await docs.get("a", { version }))?.text()) === texts[i]).toBe(true);
  expect(await cask("lost")).toBe("no object is lost");
});
