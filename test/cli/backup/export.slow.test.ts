import { hash, randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import { gzipSync } from "node:zlib";
import { S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { type ExportOptions, exportSnapshot } from "../../../src/cli/backup/exporting/export.ts";
import { snapshotName, snapshotPath } from "../../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { Keyring } from "../../../src/model/encryption/keyring.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let target: MemoryTarget;
let parent = "";
let to = "";

beforeEach(async () => {
  target = new MemoryTarget();
  parent = await folders.make();
  to = join(parent, "out");
});
afterAll(() => folders.removeAll());

/** Writes a snapshot of format 1. Each object contains its own `bucket/key`. */
function save(places: readonly string[], more: readonly object[] = [], ms = 0): void {
  const lines = [...places.map((place) => lineOf(place)), ...more];
  const text = [{ format: 1 }, ...lines, { end: lines.length }].map((line) => `${JSON.stringify(line)}\n`).join("");
  target.files.set(snapshotPath(snapshotName(ms)), gzipSync(text));
}

function lineOf(place: string, fields = {}) {
  const [bucket, name] = place.split(/\/(.*)/);
  const sha1 = hash("sha1", place);
  target.files.set(contentPath(sha1), Buffer.from(place));
  return { file: { bucket, name, sha1, modifiedMs: 1e12, ...fields }, contents: [[sha1, place.length]] };
}

async function run(more: Partial<ExportOptions> = {}) {
  const said: string[] = [];
  const paths = new Map<string, string>();
  const reports = {
    onProblem: (text: string) => void said.push(text),
    onEscaped: async (object: string, path: string) => void paths.set(object, path),
  };
  const result = await exportSnapshot({
    target,
    to,
    keyring: new Keyring(),
    bytesPerSecond: 1e12,
    ...reports,
    ...more,
  });
  return { ...result, said: said.sort(), paths };
}

/** Also those beside the folder. */
async function files(): Promise<Record<string, string>> {
  const entries = (await readdir(parent, { recursive: true, withFileTypes: true })).filter((each) => each.isFile());
  const paths = entries.map(({ parentPath, name }) => join(parentPath, name));
  return Object.fromEntries(
    await Promise.all(paths.map(async (path) => [relative(to, path), await readFile(path, "utf8")])),
  );
}

test("writes the objects and blobs of a backup of version 0.2, with their dates", async () => {
  const old = { target: new FolderTarget("test/fixtures/backup-0.2") };
  expect(await run(old)).toMatchObject({ restored: 5, problems: 0, escaped: 0 });
  expect(Object.keys(await files()).sort()).toEqual([
    "_blobs/bbf297dd86e07f80b60ee64582f853f5d7ac84df",
    "docs/Grüße 日本",
    "docs/a.txt",
    "media/film",
    "media/tagged",
  ]);
  expect((await stat(join(to, "docs/a.txt"))).mtimeMs).toBeCloseTo(1798264879485, 0);
  expect(await run(old)).toMatchObject({ restored: 0, unchanged: 5, problems: 0 });
});

test.each([undefined, "AES256"] as const)(
  "writes the current versions of a node with encryption %s",
  async (ServerSideEncryption) => {
    const master = randomBytes(32).toString("base64");
    const large = randomBytes(5_400_000);
    const Bucket = "docs";
    const node = await startNode({
      CASK_ADMIN_KEY: "boss:secret-of-boss",
      CASK_ENCRYPTION_KEYS: master,
      buckets: [Bucket, "empty"],
    });
    try {
      const credentials = { accessKeyId: "boss", secretAccessKey: "secret-of-boss" };
      const client = new S3({ endpoint: node.s3Url, region: "us-east-1", credentials });
      await client.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
      for (const [Key, Body] of [
        ["a", "old"],
        ["a", "new"],
        ["gone", "x"],
        ["folder/", ""],
        ["nothing", ""],
        ["large", large],
      ] as const)
        await new Upload({ client, params: { Bucket, Key, Body: Buffer.from(Body), ServerSideEncryption } }).done();
      await client.deleteObject({ Bucket, Key: "gone" });
      await backUp({
        cask: new Cask({ nodes: node.url, token: "secret-of-boss" }),
        target,
        bytesPerSecond: 1e12,
        onProblem: () => undefined,
      });
    } finally {
      await node.stop();
    }
    const keyring = new Keyring([master]);
    expect(await run({ keyring })).toMatchObject({ restored: 4, said: [] });
    expect((await readdir(to, { recursive: true })).sort().join(" ")).toBe(
      "docs docs/a docs/folder docs/large docs/nothing empty",
    );
    expect(await readFile(join(to, "docs/a"), "utf8")).toBe("new");
    expect(large.equals(await readFile(join(to, "docs/large")))).toBe(true);
    await writeFile(join(to, "docs/a"), "NEW");
    expect(await run({ keyring })).toMatchObject({
      unchanged: 3,
      said: [expect.stringContaining("different content")],
    });
    expect(await readFile(join(to, "docs/a"), "utf8")).toBe("NEW");
  },
);

test("escapes and lists hostile keys, at the same paths for a part of the snapshot", async () => {
  const places = [
    "../x",
    "b/../../x",
    "b//x",
    "b/A",
    "b/a",
    "b/a/b",
    "b/full/",
    `b/${"x".repeat(300)}`,
    `b/${"/".repeat(900)}x`,
  ];
  save(places);
  expect(await run({ place: "b/a", exact: true })).toMatchObject({ restored: 1, escaped: 1 });
  const { paths, ...counts } = await run();
  expect(counts).toMatchObject({ unchanged: 1, escaped: places.length - 1, said: [] });
  expect(await files()).toEqual(Object.fromEntries(places.map((place) => [paths.get(place) ?? place, place])));
  expect(await readdir(parent)).toEqual(["out"]);
});

test("names what it can't read, and writes the rest", async () => {
  const locked = ["client", "0123456789abcdef"].map((key) => lineOf(`c/${key}`, { encryption: { key } }));
  save(["b/damaged", "b/good", "b/missing"], [...locked, { blob: "../../x" }]);
  target.files.set(contentPath(hash("sha1", "b/damaged")), Buffer.from("b/DAMAGED"));
  target.files.delete(contentPath(hash("sha1", "b/missing")));
  const said = [/invalid hash/, /^b.damaged: .*is damaged/, /^b.missing: .*is missing/, /master key 0123/, /SSE-C/];
  expect(await run()).toMatchObject({ problems: 5, said: said.map((each) => expect.stringMatching(each)) });
  expect(await files()).toEqual({ "b/good": "b/good" });
});

test("stops when the whole target fails", async () => {
  save(["b/a"]);
  const get = target.get.bind(target);
  target.get = async (path) => {
    if (path.startsWith("snapshots/")) return get(path);
    target.files.clear();
    throw new CaskError("STORAGE_FAILED", "unplugged");
  };
  await expect(run()).rejects.toThrow("unplugged");
});

test("follows no symbolic link", async () => {
  save(["b/dangling", "b/folder/x", "b/good", "c/x"]);
  for (const folder of ["out/b", "outside"]) await mkdir(join(parent, folder), { recursive: true });
  await symlink(join(parent, "outside/new"), join(to, "b/dangling"));
  for (const path of ["b/folder", "c"]) await symlink(join(parent, "outside"), join(to, path));
  expect((await run()).said).toEqual(Array(3).fill(expect.stringContaining("is a symbolic link")));
  expect(await files()).toEqual({ "b/good": "b/good" });
});

test("gives no name to an unfinished file, spares one that appears meanwhile, and cleans up after a kill", async () => {
  save(["b/a"]);
  for (const folder of ["b", ".cask-unfinished/run-killed"]) await mkdir(join(to, folder), { recursive: true });
  async function* slowly() {
    yield* [Buffer.from("b"), Buffer.from("/")];
    await expect(run()).rejects.toThrow("another restore");
    await writeFile(join(to, "b/a"), "mine", { flag: "wx" });
    yield Buffer.from("a");
  }
  const get = target.get.bind(target);
  target.get = async (path) => (path.startsWith("contents/") ? slowly() : get(path));
  expect((await run()).said).toEqual([expect.stringContaining("has just been created")]);
  expect([await files(), await readdir(to)]).toEqual([{ "b/a": "mine" }, ["b"]]);
});

test("chooses snapshots and buckets as a restore does, and a dry run writes nothing", async () => {
  save(["b/first", "bb/other"]);
  save(["b/second"], [], 1e12);
  const planned: string[] = [];
  const dry = { place: "b", onPlanned: async (what: string) => void planned.push(what) };
  await run(dry);
  await run({ ...dry, snapshot: "1970" });
  await expect(run({ place: "bb" })).rejects.toThrow("has no objects");
  expect([planned, await readdir(parent)]).toEqual([["b/second", "b/first"], []]);
  const newest = snapshotPath(snapshotName(1e12));
  target.files.set(newest, target.files.get(newest)!.subarray(0, -4));
  expect(await run({ place: "b" })).toMatchObject({ problems: 1 });
  expect(await files()).toEqual({ "b/first": "b/first" });
});
