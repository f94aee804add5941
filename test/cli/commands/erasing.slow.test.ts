/** What `cask rm`, `cask purge` and `cask backup erase` ask, say and refuse. */
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { program } from "../../../src/cli/commands/program.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

jest.setTimeout(60_000);

const headers = { authorization: "Bearer secret-of-boss" };
const folders = new TemporaryFolders();
const nodes: StartedNode[] = [];
let url: string;
let target: string;

async function startCluster(): Promise<void> {
  const node = await startNode({
    CASK_CLUSTER_SECRET: "a secret for tests",
    CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
  });
  nodes.push(node);
  url = node.url;
}

beforeEach(async () => {
  await startCluster();
  target = join(await folders.make(), "backup");
});
afterEach(() => Promise.all(nodes.splice(0).map((node) => node.stop())));
afterAll(() => folders.removeAll());

/** Returns what the command prints, and its exit code unless that is 0. */
async function cask(...args: string[]): Promise<string> {
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation((text) => void lines.push(...[text].flat()));
  jest.spyOn(Terminal.prototype, "result").mockImplementation(async (_json, text) => void lines.push(...[text].flat()));
  await program({ CASK_URL: url, CASK_TOKEN: "secret-of-boss" }).parseAsync(args, { from: "user" });
  if (process.exitCode) lines.push(`exit ${process.exitCode}`);
  process.exitCode = undefined;
  return lines.join("\n");
}

async function put(place: string, body: string): Promise<void> {
  expect((await fetch(`${url}/files/${place}`, { method: "PUT", headers, body })).ok).toBe(true);
}

test("cask backup erase --yes refuses a place whose object key is empty, and erases a bucket by its bare name", async () => {
  await put("docs/a", "a");
  await cask("backup", target);
  await cask("rm", "docs/a");
  await expect(cask("backup", "erase", target, "docs/", "--yes")).rejects.toThrow("nothing was erased");
  expect(await cask("backup", "erase", target, "docs", "--yes")).toContain("that was 1 version of 1 key");
});

test("cask backup erase changes nothing while the cluster has an object or the blob of the place", async () => {
  await put("docs/env", "a secret");
  await put("docs/page", "a page");
  const { key } = (await (await fetch(url, { method: "POST", headers, body: "in use" })).json()) as { key: string };
  await cask("backup", target);
  await cask("rm", "docs/env");
  const savedFiles = await readdir(target, { recursive: true });

  await expect(cask("backup", "erase", target, "docs", "--yes")).rejects.toThrow("the cluster still has docs/page");
  await expect(cask("backup", "erase", target, "docs/")).rejects.toThrow("the cluster still has docs/page");
  await expect(cask("backup", "erase", target, key, "--yes")).rejects.toThrow(`the cluster still has ${key}`);
  expect(await readdir(target, { recursive: true })).toEqual(savedFiles);

  expect(await cask("backup", "erase", target, "docs/env", "--yes")).toContain("removed docs/env");
  expect(await cask("backup", "erase", target, "docs", "--yes", "--deleted-or-not")).toContain("removed docs/");
});

test("cask backup erase needs the cluster that has saved the place, unless its newest state shows the deletion", async () => {
  await put("docs/env", "a secret");
  await put("docs/page", "a page");
  await cask("backup", target);
  await cask("rm", "docs/env");
  await cask("backup", target);
  await startCluster();
  await expect(cask("backup", "erase", target, "docs/page", "--yes")).rejects.toThrow("is of another cluster");
  await nodes.pop()?.stop();
  await expect(cask("backup", "erase", target, "docs/page", "--yes")).rejects.toThrow("the cluster can't be asked");
  expect(await cask("backup", "erase", target, "docs/env", "--yes")).toContain("removed docs/env");
});

test("no command takes 40 hexadecimal digits without sha1: for a hash", async () => {
  const { key } = (await (await fetch(url, { method: "POST", headers, body: "in use" })).json()) as { key: string };
  const digits = key.slice("sha1:".length);
  await cask("backup", target);
  await expect(cask("rm", digits)).rejects.toThrow(`did you mean ${key}?`);
  expect(await cask("purge", digits, "--yes")).toContain(`did you mean ${key}?`);
  expect(await cask("backup", "erase", target, digits, "--yes")).toContain(`did you mean ${key}?); deleted 0 contents`);
  expect((await fetch(`${url}/file/${key}/`, { method: "HEAD", headers })).status).toBe(200);
});

test("cask purge erases all buckets for a script only with --all --yes", async () => {
  await put("docs/draft", "deleted by mistake");
  await cask("rm", "docs/draft");
  for (const flags of [[], ["--yes"], ["--all"]])
    await expect(cask("purge", ...flags)).rejects.toThrow("with --all --yes");
  await expect(cask("purge", "docs/", "--all", "--yes")).rejects.toThrow("not both");
  await expect(cask("purge", "docs/", "--yes")).rejects.toThrow("names no object key");
  expect(await cask("purge", "dcos/draft", "--yes")).toMatch(/there is no bucket dcos.*exit 1$/s);
  await cask("undelete", "docs/draft");
});

test("cask purge says how to erase a place from the backup if it has kept objects there", async () => {
  await put("docs/env", "a secret");
  await put("docs/page", "a page");
  await cask("rm", "docs/env");
  expect(await cask("purge", "docs", "--yes")).toContain("Name only the deleted keys, or add --deleted-or-not");
  expect(await cask("purge", "docs/env", "--yes")).not.toContain("--deleted-or-not");
});

test("cask purge says that it erases what is left of a blob without a ban", async () => {
  expect(await cask("purge", `sha1:${"0".repeat(40)}`, "--yes")).toContain("erased any bytes that were left of it");
});

test("cask backup erase has the counts of all clusters in its question and its result", async () => {
  await put("docs/env", "a secret");
  await put("docs/page", "a page");
  await cask("backup", target);
  await put("docs/env", "no secret");
  await cask("backup", target);
  await startCluster();
  await put("docs/other", "of another cluster");
  await cask("backup", target);

  const counts = "4 versions of 3 keys, with 3 in the newest states of the target's 2 clusters";
  const confirm = jest.spyOn(Terminal.prototype, "confirm").mockResolvedValueOnce(false).mockResolvedValueOnce(true);
  await expect(cask("backup", "erase", target, "docs/", "--deleted-or-not")).rejects.toThrow("nothing was erased");
  expect(confirm).toHaveBeenCalledWith(expect.stringContaining(counts));
  expect(await cask("backup", "erase", target, "docs/", "--deleted-or-not")).toContain(counts);
});

test("cask backup erase names a key with the same bytes beforehand, and exits with 1", async () => {
  await put("docs/env", "a secret");
  await put("docs/copy", "a secret");
  await cask("backup", target);
  await cask("rm", "docs/env");
  const said = await cask("backup", "erase", target, "docs/env", "--yes");
  expect(said).toMatch(/^the same bytes will stay in the backup for\n {2}docs\/copy\nremoved docs\/env/);
  expect(said).toMatch(/exit 1$/);
});
