import { spawn } from "node:child_process";
import { readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { INHERITED } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { PROJECT_ROOT } from "../../support/rules/source-files.ts";

const SECRET = "a secret of the cluster";
const folders = new TemporaryFolders();
let node: StartedNode;
let folder: string;
beforeAll(async () => {
  node = await startNode({ CASK_CLUSTER_SECRET: SECRET });
  folder = await folders.make();
  await writeFile(join(folder, "a.txt"), "hello");
  await writeFile(join(folder, "b.txt"), "world!");
});
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

/** Runs the command in a process of its own. */
async function cask(args: readonly string[], { input = "", env = {} }: { input?: string; env?: object } = {}) {
  const child = spawn(process.execPath, [join(PROJECT_ROOT, "src/cli/cask.ts"), ...args], {
    cwd: folder,
    env: { ...INHERITED, CASK_URL: node.url, ...env },
  });
  child.stdin.end(input);
  const ended = new Promise<number | null>((resolve) => child.once("close", resolve));
  const [out, error] = await Promise.all([text(child.stdout), text(child.stderr)]);
  return { code: await ended, out, error };
}

test("stores, lists, fetches, deletes and restores files", async () => {
  expect(await cask(["put", "a.txt", "b.txt", "docs/"])).toEqual({
    code: 0,
    out: "docs/a.txt  5 bytes\ndocs/b.txt  6 bytes\n",
    error: "made the new bucket docs\n",
  });
  expect((await cask(["put", "-", "docs/in"], { input: "from a pipe" })).out).toBe("docs/in  11 bytes\n");
  expect((await cask(["ls"])).out).toBe("docs/\n");
  const listed = await cask(["--json", "ls", "docs/a"]);
  expect(JSON.parse(listed.out)).toMatchObject({ bucket: "docs", name: "a.txt", size: 5 });
  expect((await cask(["get", "docs/in", "-"])).out).toBe("from a pipe");
  await cask(["get", "docs/a.txt", "copies/"]);
  expect(await readFile(join(folder, "copies", "a.txt"), "utf8")).toBe("hello");
  expect(await cask(["rm", "docs/a.txt"])).toMatchObject({ code: 0, out: expect.stringContaining("undelete") });
  expect(await cask(["get", "docs/a.txt"])).toEqual({ code: 1, out: "", error: "cask: docs/a.txt does not exist\n" });
  expect(await cask(["undelete", "docs/a.txt"])).toMatchObject({ code: 0, out: "restored docs/a.txt\n" });
});

test("prints a link that reads a file without an access key, and says when it expires", async () => {
  const closed = await startNode({ CASK_ACCESS_KEYS: "app:secret-of-app:write" });
  const env = { CASK_URL: closed.url, CASK_TOKEN: "secret-of-app" };
  try {
    await cask(["put", "a.txt", "docs/"], { env });
    const { out, error } = await cask(["share", "docs/a.txt", "--for", "2d"], { env });
    expect(await (await fetch(out.trim())).text()).toBe("hello");
    expect((Date.parse(error.trim().replace("valid until ", "")) - Date.now()) / 86_400_000).toBeCloseTo(2, 1);
    const errorOf = async (CASK_TOKEN: string, ...args: string[]) =>
      (await cask(args, { env: { ...env, CASK_TOKEN } })).error;
    expect(
      await Promise.all([errorOf("", "ls", "docs"), errorOf("wrong", "ls"), errorOf("", "purge", "--all", "--yes")]),
    ).toEqual([
      "cask: CASK_TOKEN is not set: set it to the secret of an access key with the right to read in docs\n",
      expect.stringContaining("the secret in CASK_TOKEN or --token matches no valid access key"),
      expect.stringMatching(/CASK_CLUSTER_SECRET.*CASK_TOKEN is not set/),
    ]);
    expect(await cask(["share", "docs/none"], { env })).toMatchObject({
      code: 1,
      error: "cask: docs/none does not exist\n",
    });
  } finally {
    await closed.stop();
  }
});

test("stores by hash, and deletes a key only with the cluster's secret", async () => {
  const { out } = await cask(["put", "--by-hash", "b.txt"]);
  const key = out.trim();
  expect(key).toMatch(/^sha1:[0-9a-f]{40}$/);
  expect((await cask(["get", key, "-"])).out).toBe("world!");
  expect(await cask(["rm", key])).toMatchObject({ code: 1, error: expect.stringContaining("secret") });
  expect(await cask(["rm", key], { env: { CASK_CLUSTER_SECRET: SECRET } })).toMatchObject({ code: 0 });
  expect((await cask(["get", key, "-"])).code).toBe(1);
});

test("stores pipes, keeps devices and links, and fetches into folders", async () => {
  const run = (command: string) =>
    new Promise<number | null>((resolve) => {
      const program = `${process.execPath} ${join(PROJECT_ROOT, "src/cli/cask.ts")}`;
      const env = { ...INHERITED, CASK_URL: node.url };
      spawn("bash", ["-c", command.replaceAll("cask ", `${program} `)], { cwd: folder, env }).once("exit", resolve);
    });
  expect(await run("cask put <(echo piped) docs/piped")).toBe(0);
  expect(
    await run("mkdir -p to && ln -s linked to/link && cask get docs/piped to && cask get docs/piped to/link"),
  ).toBe(0);
  expect(await readFile(join(folder, "to", "piped"), "utf8")).toBe("piped\n");
  expect(await readFile(join(folder, "to", "link"), "utf8")).toBe("piped\n");
  // First a pipe of its own: a defect must not replace /dev/null.
  expect(await run("mkfifo pipe && exec 3<>pipe && cask get docs/piped pipe && test -p pipe")).toBe(0);
  expect(await run("cask get docs/piped /dev/null && test -c /dev/null")).toBe(0);
  if (process.platform === "linux") expect(await run("cask get docs/piped - > /dev/full")).toBe(1);
  expect(await run("cask get docs/piped - | true")).toBe(0);
  expect((await readdir(join(folder, "to"))).sort()).toEqual(["link", "piped"]);
});

test("says what to do after a mistake, without a stack trace", async () => {
  const mistakes: ReadonlyArray<readonly [string[], string]> = [
    [["put", "a.txt"], "cask put a.txt <bucket>/"],
    [["put", "a.txt", "b.txt"], "cask put a.txt b.txt <bucket>/"],
    [["put", "a.txt", "../a.txt", "docs/"], "cannot read"],
    [["put", "--by-hash", "."], "is a folder"],
    [["get", "docs"], "cask get docs/<key>"],
    [["--node", "a,b", "drain"], "name one node"],
    [["put", "none.txt", "docs/"], "cannot read none.txt"],
    [["put", "a.txt", "b.txt", "docs/c"], "add a slash"],
    [["put", "-", "docs/"], "name the object"],
    [["--node", "http://127.0.0.1:1", "ls"], "http://127.0.0.1:1 did not respond"],
    [["completion", "csh"], "expected bash, zsh or fish"],
    [["start", "--nodes", "none"], "expected a number"],
  ];
  const results = await Promise.all(mistakes.map(([args]) => cask(args)));
  for (const [i, { code, error }] of results.entries()) {
    expect({ code, error }).toEqual({ code: 1, error: expect.stringContaining(mistakes[i]?.[1] as string) });
    expect(error).not.toContain(".ts:");
  }
});

test("shows the cluster, and drains it only with the secret", async () => {
  const { code, out } = await cask(["status"]);
  expect(code).toBe(0);
  expect(out).toMatch(/^NODE +STATE(.|\n)*alive(.|\n)*ok: /);
  expect(await cask(["drain"])).toMatchObject({ code: 1, error: expect.stringContaining("CASK_CLUSTER_SECRET") });
  const env = { CASK_CLUSTER_SECRET: SECRET };
  expect(await cask(["drain"], { env })).toMatchObject({ code: 1, error: expect.stringContaining("Add a node first") });
  expect((await cask(["drain", "--cancel"], { env })).out).toBe("not draining\n");
  expect(await cask(["remove", "nobody"], { env })).toMatchObject({
    code: 1,
    error: expect.stringContaining("no member"),
  });
});

test("frees the space of deleted files only with the secret", async () => {
  await cask(["put", "a.txt", "purged/"]);
  await cask(["rm", "purged/a.txt"]);
  expect(await cask(["purge", "--all", "--yes"])).toMatchObject({ code: 1, error: expect.stringContaining("secret") });
  const { code, out } = await cask(["purge", "--all", "--yes"], { env: { CASK_CLUSTER_SECRET: SECRET } });
  expect(code).toBe(0);
  expect(out).toEqual(expect.stringContaining("from every drive"));
});

test("checks settings", async () => {
  expect(await cask(["config", "check"])).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^valid: all settings have their defaults\nno access keys/),
  });
  await writeFile(join(folder, "node.env"), "CASK_PORT=8080 # note\n");
  expect(await cask(["config", "check", "node.env"])).toMatchObject({
    code: 1,
    error: expect.stringContaining("systemd or Docker would misread line 1"),
  });
  await writeFile(join(folder, "node.env"), "CASK_ZONE='a'\n");
  expect(await cask(["config", "check", "node.env"])).toMatchObject({
    code: 0,
    error: expect.stringContaining('line 1: "docker run --env-file" keeps the quotes'),
  });
  await writeFile(join(folder, "node.env"), "CASK_PORT=none\nCASK_REPLICATION=2\n");
  expect(await cask(["config", "check", "node.env"])).toMatchObject({
    code: 1,
    error: expect.stringContaining("CASK_PORT"),
  });
});

test("completes commands in bash", async () => {
  const { out } = await cask(["completion", "bash"]);
  const complete = `${out}\nCOMP_WORDS=(cask drain --w); COMP_CWORD=2; _cask; echo "\${COMPREPLY[@]}"`;
  const child = spawn("bash", ["-c", complete]);
  expect(await text(child.stdout)).toBe("--wait\n");
});

test("saves all files, verifies the backup, and restores deleted ones", async () => {
  const env = { CASK_CLUSTER_SECRET: SECRET };
  await cask(["put", "a.txt", "saved/"]);
  expect(await cask(["backup", "backups"])).toMatchObject({ code: 1, error: expect.stringContaining("secret") });
  const saved = await cask(["backup", "backups", "--keep", "7d,4w", "--rate", "10"], { env });
  expect(saved).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^20\S+Z: saved \d+ files and \d+ blobs?; sent /),
  });
  expect(saved.error).toMatch(
    /^\S+backups has no snapshots yet: .*\nremoved 0 old snapshots and 0 contents, kept 1 snapshot\n$/,
  );
  const checked = await cask(["--json", "backup", "check", "backups", "--rate", "100"]);
  expect(JSON.parse(checked.out)).toMatchObject({ problems: 0, snapshots: [saved.out.split(": ")[0]] });
  await cask(["rm", "saved/a.txt"]);
  const restored = await cask(["restore", "backups", "saved/"], { env });
  expect(restored).toMatchObject({ code: 0, out: expect.stringContaining("restored 1, 0 were there already") });
  expect(await cask(["restore", "backups", "saved/none"], { env })).toMatchObject({
    code: 1,
    error: expect.stringContaining("has no objects that begin with saved/none"),
  });
  expect((await cask(["get", "saved/a.txt", "-"])).out).toBe("hello");
  expect(await cask(["backup", "check", "nowhere"])).toMatchObject({
    code: 1,
    error: expect.stringContaining("no snapshots"),
  });
  expect((await cask(["backup", "backups", "--rate", "x"])).error).toContain("expected a number of megabytes");
});
