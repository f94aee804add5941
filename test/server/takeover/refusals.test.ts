import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { partsOf } from "../../../src/server/takeover/content.ts";
import { dryRun } from "../../../src/server/takeover/dry-run.ts";
import { unpackAll } from "../../../src/server/takeover/format/message-pack.ts";
import { Problems } from "../../../src/server/takeover/problems.ts";
import { Volume } from "../../../src/server/takeover/volume.ts";
import { opened } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const FORMAT = ".minio.sys/format.json";
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

async function volumeWith(files: Record<string, string>): Promise<string> {
  const folder = await folders.make();
  for (const [name, text] of Object.entries({ [FORMAT]: '{"format":"xl-single"}', ...files })) {
    fs.mkdirSync(dirname(join(folder, name)), { recursive: true });
    fs.writeFileSync(join(folder, name), text);
  }
  return folder;
}

test.each([
  ["one of several drives", { [FORMAT]: '{"format":"xl"}' }, /several drives.*cask import.*rclone.*plaintext/s],
  ["the format fs", { [FORMAT]: '{"format":"fs"}' }, /"fs".*rclone/s],
  ["an unknown format", { [FORMAT]: "" }, /format.json.*mc mirror/s],
  ["xl.json", { "docs/a/xl.json": "{}" }, /rclone/],
  ["a later xl.meta", { "docs/a/xl.meta": "XL2 \x01\0\x04\0" }, /rclone/],
  ["a volume on which cask has other data", { ".cask/files.sqlite": "" }, /different data/],
])("refuses %s even with CASK_TAKEOVER_PARTIAL", async (_what, files, message) => {
  await expect(dryRun([await volumeWith(files)], { CASK_TAKEOVER_PARTIAL: "true" }, jest.fn())).rejects.toThrow(
    message,
  );
});

test("refuses further drives, and a data folder that would be a bucket", async () => {
  const folder = await volumeWith({});
  await expect(dryRun([folder, await folders.make()], {}, jest.fn())).rejects.toThrow("this folder alone");
  for (const CASK_DISK_BACKEND_ROOT of [folder, join(folder, "cask")])
    await expect(dryRun([folder], { CASK_DISK_BACKEND_ROOT }, jest.fn())).rejects.toThrow("outside the volume");
});

test("reads no file through a symbolic link", async () => {
  const folder = await volumeWith({});
  const outside = await volumeWith({ "part.1": "secret" });
  fs.symlinkSync(outside, join(folder, "link"));
  const volume = await Volume.open(folder, [], new AbortController().signal);
  expect(() => volume.read("link/part.1")).toThrow("symbolic link");
  await expect(volume.chunks("link/part.1", 10).next()).rejects.toThrow("symbolic link");
});

test.each([
  ["an endless array", "ddffffffff", "truncated"],
  ["an endless binary", "c6ffffffff00", "truncated"],
  ["deep nesting", "dc2710".repeat(1_000), "too many"],
  ["countless values", "80".repeat(600_000), "too many"],
])("MessagePack with %s is an error", (_what, hex, message) => {
  expect(() => unpackAll(Buffer.from(hex, "hex"))).toThrow(message);
});

test("a refusal has a bounded length, and names can't forge its lines", () => {
  const problems = new Problems();
  for (let i = 0; i < 5_000; i++) problems.add("docs/a\nb", "it is damaged");
  expect(() => problems.assertAcceptable("/data", false)).toThrow(
    /problems:(\n {2}docs\/a%0Ab: it is damaged){200}\n {2}and 4,800 more/,
  );
});

test("a single damaged object stops the start, unless the operator accepts leaving it out", () => {
  const problems = new Problems();
  problems.add("docs/a", "it is damaged");
  expect(() => problems.assertAcceptable("/data", false)).toThrow("CASK_TAKEOVER_PARTIAL");
  expect(() => problems.assertAcceptable("/data", true)).not.toThrow();
});

test("a file that cask may not read is never left out as damaged", () => {
  const problems = new Problems();
  problems.add("docs/a", Object.assign(new Error("permission denied"), { code: "EACCES", syscall: "open" }));
  expect(() => problems.assertAcceptable("/data", true)).toThrow("read all of MinIO's files");
});

test("ignores what a NAS and file managers leave, and a new empty folder is no change of MinIO's data", async () => {
  const folder = await volumeWith({ "@eaDir/index": "", "docs/.DS_Store": "" });
  const print = jest.fn();
  await dryRun([folder], { CASK_KEEP_FREE: "0" }, print);
  expect(print).toHaveBeenCalledWith(expect.stringContaining("in 1 bucket"));
  const volume = await Volume.open(folder, [], new AbortController().signal);
  const before = await volume.digest();
  fs.mkdirSync(join(folder, "fresh"));
  expect(await volume.digest()).toBe(before);
});

test("reads inline data whose flag an older MinIO has dropped", async () => {
  const volume = await Volume.open(await volumeWith({}), [], new AbortController().signal);
  const bytes = Buffer.from("hello");
  const inline = Buffer.concat([volume.hashes.ofBlock(bytes), bytes]);
  const data = {
    folder: "absent",
    inline,
    blockBytes: 2 ** 20,
    parts: [{ number: 1, storedBytes: 5, actualBytes: 5 }],
  };
  const [part] = partsOf(volume, "docs/a", {
    id: "null",
    modifiedMs: 0,
    internal: new Map(),
    headers: new Map(),
    data,
  });
  expect((await part?.read().next())?.value).toEqual(bytes);
});

test.each([
  "docs/@eaDir/a@SynoEAStream",
  "docs/a/._xl.meta",
  "docs/desktop.ini",
  "#recycle/docs/a/xl.meta",
  ".minio.sys/config/iam/policydb/users/notes.txt",
])("the stray file %s does not stop a takeover", async (name) => {
  const print = jest.fn();
  await dryRun([await volumeWith({ [name]: "x" })], { CASK_KEEP_FREE: "0" }, print);
  expect(print).toHaveBeenLastCalledWith("cask can take over this volume.");
});

test("a server refuses MinIO's objects without .minio.sys, and writes nothing", async () => {
  const folder = await volumeWith({ "docs/a/b/xl.meta": "" });
  fs.rmSync(join(folder, ".minio.sys"), { recursive: true });
  await expect(opened([folder])).rejects.toThrow("Copy that hidden folder too");
  expect(fs.readdirSync(folder)).toEqual(["docs"]);
});

test("a folder with only certificates is not among those to delete afterwards", async () => {
  const folder = await volumeWith({ "certs/private.key": "", "docs/a/xl.meta": "" });
  const volume = await Volume.open(folder, [], new AbortController().signal);
  expect(await volume.hasOnlyOtherFiles("certs")).toBe(true);
  expect(await volume.hasOnlyOtherFiles("docs")).toBe(false);
});
