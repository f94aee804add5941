import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Command } from "commander";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { assertPlainForm } from "../../../src/cli/commands/check-config.ts";
import { program } from "../../../src/cli/commands/program.ts";
import { run } from "../../../src/cli/commands/run.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { get } from "../../../src/cli/commands/transfers.ts";
import { NodeRequests } from "../../../src/client/node-requests.ts";
import { loadEnvFile } from "../../../src/config/env-file.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { inFolder, TemporaryFolders } from "../../support/processes/temporary-folder.ts";

jest.mock("../../../src/cli/backup/back-up.ts", () => ({ backUp: jest.fn() }));
jest.mock("../../../src/cli/backup/check.ts", () => ({ checkBackup: jest.fn() }));
jest.mock("../../../src/cli/backup/restore.ts", () => ({ restore: jest.fn() }));
jest.mock("../../../src/cli/backup/pruning/keep.ts", () => ({ parseKeep: () => [], removeOld: jest.fn() }));

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({
    CASK_CLUSTER_SECRET: "a secret for tests",
    CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
  });
});
afterAll(() => node.stop());

/** Returns what the command prints, and its exit code unless that is 0. */
async function cask(line: string): Promise<string> {
  const lines: string[] = [];
  jest.spyOn(Terminal.prototype, "note").mockImplementation((text) => void lines.push([text].flat().join("\n")));
  jest.spyOn(Terminal.prototype, "result").mockImplementation(async (_json, text) => {
    await settle(); // a slow reader
    lines.push([text].flat().join("\n"));
  });
  await program({ CASK_URL: node.url, CASK_TOKEN: "secret-of-boss" }).parseAsync(line.split(" "), { from: "user" });
  if (process.exitCode) lines.push(`exit ${process.exitCode}`);
  process.exitCode = undefined;
  return lines.join("\n");
}

function checkSettings(file: string): Promise<string> {
  return inFolder(dirname(file), () => cask(`config check ${file}`));
}

test("the help explains each command and option", () => {
  const check = (command: Command): void => {
    expect(command.description()).toMatch(/\w/);
    expect(command.options.filter(({ description }) => !description)).toEqual([]);
    command.commands.forEach(check);
  };
  check(program({}));
});

test("completes commands and options in each shell", async () => {
  const bash = await cask("completion bash");
  expect(bash).toContain('\n    key) words="add list remove can attach detach disable enable policy" ;;\n');
  expect(bash).toMatch(/words="put get .* --json"/);
  expect(await cask("completion zsh")).toContain(`bashcompinit\n${bash}`);
  const fish = (await cask("completion fish")).split("\n");
  for (const line of [
    "-l json",
    '-n "__fish_seen_subcommand_from drain" -l wait',
    '-n "__fish_seen_subcommand_from key" -a add',
    '-n "__fish_seen_subcommand_from key; and __fish_seen_subcommand_from add" -l right',
  ])
    expect(fish).toContain(`complete -c cask ${line}`);
});

test("adds, lists and removes access keys", async () => {
  expect(await cask("key add shop photos docs")).toMatch(/^added shop; its secret is shown only once: \S+\n\n# /);
  const list = await cask("key list");
  expect(list.split("\n")).toHaveLength(3);
  expect(list).toMatch(/^boss +admin +\* +in the settings$/m);
  expect(list).toMatch(/^shop +write +\w+,\w+ +\d{4}-\d\d-\d\d$/m);
  expect(await cask("key remove shop")).toBe("removed shop: no node accepts it any more");
  await expect(cask("key remove nobody")).rejects.toThrow("the access key nobody does not exist");
});

test("adds a key for folders with a secret from a file, and points out a missing bucket", async () => {
  const folders = new TemporaryFolders();
  const file = `${await folders.make()}/secret`;
  writeFileSync(file, "secret-from-minio\n");
  const added = await cask(`key add app pics/a,b/ pics/public/:read --for 2d --secret-from ${file}`);
  await folders.removeAll();
  expect(added).toMatch(/^added app with the given secret\nvalid until \S+\nThe bucket pics does not exist.*$/);
  expect(await cask("key list")).toMatch(/^app +write +pics\/a,b\/ .* ends \S+\napp +read +pics\/public\/ /m);
  expect(await cask("--token secret-from-minio ls pics/a,b/")).toBe("");
  await expect(cask(`key add other pics --secret-from ${file}`)).rejects.toThrow("cannot read");
});

test("prints a line for each file that it stores, lists, deletes or restores", async () => {
  expect(await cask("put LICENSE docs/a/b/")).toMatch(/^docs\/a\/b\/LICENSE {2}\d/);
  expect(await cask("ls")).toBe("docs/");
  expect(await cask("ls docs/a")).toMatch(/^\d{4}-\d\d-\d\d \d\d:\d\d {2}.{9} {2}a\/b\/LICENSE$/);
  expect(await cask("ls docs/b")).toBe("");
  expect(await cask("share docs/a/b/LICENSE")).toMatch(/^http\S+\nvalid until /);
  expect(await cask("rm docs/a/b/LICENSE")).toMatch(/^deleted docs/);
  expect(await cask("undelete docs/a/b/LICENSE")).toBe("restored docs/a/b/LICENSE");
  const stored = await cask("put --by-hash LICENSE README.md");
  expect(stored).toMatch(/^sha1:\w+ {2}LICENSE\nsha1:\w+ {2}README.md$/);
  expect(await cask(`rm ${stored.split(" ")[0]}`)).toMatch(/^permanently deleted/);
});

test.each([
  ["put LICENSE ./LICENSE docs/", "two files are named LICENSE"],
  ["put env/node0", "say where to store it"],
  ["rm docs/none", "docs/none does not exist"],
  ["undelete docs/none", "was not deleted"],
  ["share docs", "name an object"],
])("refuses cask %s", async (line, message) => {
  await expect(cask(line)).rejects.toThrow(message);
});

describe("backup", () => {
  const RESULT = { snapshot: "S", files: 1, blobs: 2, sent: 3, sentBytes: 4, problems: 0, shrunk: false };
  const SAVED = "S: saved 1 file and 2 blobs; sent 3 new contents, 4 bytes";
  beforeEach(() => void jest.mocked(backUp).mockResolvedValue(RESULT));

  test.each([
    ["", undefined, 50e6],
    [" --every 6h --rate 0.5", 21_600, 5e5],
    [" --every 2d", 172_800, 50e6],
    [" --every never", null, 50e6],
  ])("reads the options %j", async (options, everySeconds, bytesPerSecond) => {
    expect(await cask(`backup none${options}`)).toBe(SAVED);
    expect(backUp).toHaveBeenLastCalledWith(expect.objectContaining({ everySeconds, bytesPerSecond }));
  });

  test("fails and keeps old snapshots if a file was not saved", async () => {
    jest.mocked(backUp).mockResolvedValue({ ...RESULT, problems: 1 });
    expect(await cask("backup none --keep 1d")).toMatch(/\nNOT saved.*: 1 .*\nold snapshots stay, .*\nexit 1$/);
  });

  test("succeeds if the removal of old snapshots must wait, but not if it fails", async () => {
    jest.mocked(removeOld).mockRejectedValue(new CaskError("PRECONDITION_FAILED", "locked"));
    expect(await cask("backup none --keep 1d")).toBe(`${SAVED}\nold snapshots stay: locked`);
    jest.mocked(removeOld).mockRejectedValue(new Error("broken"));
    await expect(cask("backup none --keep 1d")).rejects.toThrow("broken");
  });
});

test.each([
  [0, "all are intact"],
  [1, "PROBLEMS: 1 (see above)\nexit 1"],
])("a check reports %i problems", async (problems, text) => {
  jest.mocked(checkBackup).mockResolvedValue({ snapshots: ["S"], contents: 2, bytes: 3, problems });
  expect(await cask("backup check none")).toBe(`S\nread 2 contents, 3 bytes: ${text}`);
});

test.each([
  ["unchanged", /^S: restored 1, 1 were there already$/],
  ["newer", /already\nkept 1 that are newer.*$/],
  ["expired", /already\nleft out 1 that have expired.*$/],
  ["problems", /already\nNOT restored: 1 .*\nexit 1$/],
])("a restore reports its count of %s", async (name, text) => {
  jest
    .mocked(restore)
    .mockResolvedValue({ snapshot: "S", restored: 1, unchanged: 0, newer: 0, expired: 0, problems: 0, [name]: 1 });
  expect(await cask("restore none docs/")).toMatch(text);
});

describe("in a folder", () => {
  const folders = new TemporaryFolders();
  afterAll(() => folders.removeAll());

  test("a download reports its progress, and leaves nothing behind if it breaks", async () => {
    const root = await folders.make();
    const hex = "a".repeat(40);
    const advance = jest.fn();
    const result = jest.fn();
    const terminal = stub<Terminal>({
      result,
      progress: (_name: string, _size: number, work: (advance: unknown) => unknown) => work(advance),
    });
    const fetchWith = (body: string | ReadableStream) =>
      get(
        stub({ fetch: async () => new Response(body, { headers: { "content-length": "3" } }) }),
        terminal,
        `sha1:${hex}`,
        `${root}/a/b/`,
      );
    const listeners = process.listenerCount("SIGINT");
    await fetchWith("abc");
    expect(result).toHaveBeenCalledWith({ file: `${root}/a/b/${hex}`, size: 3 }, `${root}/a/b/${hex}  3 bytes`);
    expect(advance.mock.calls).toEqual([[3]]);
    const broken = new ReadableStream({
      async pull() {
        while (readdirSync(`${root}/a/b`).length === 1) await settle();
        throw new Error("broken");
      },
    });
    await expect(fetchWith(broken)).rejects.toThrow("broken");
    expect([
      readdirSync(`${root}/a/b`),
      readFileSync(`${root}/a/b/${hex}`, "utf8"),
      process.listenerCount("SIGINT"),
    ]).toEqual([[hex], "abc", listeners]);
  });

  test("a check of settings prints warnings, and what is set", async () => {
    const file = `${await folders.make()}/env`;
    writeFileSync(file, "CASK_PORT=81\nOTHER=a\n");
    expect(await checkSettings(file)).toMatch(
      /^warning: line 2: is not a setting.*\nCASK_PORT +81 +\(file\)\nvalid\nno access keys: .*$/,
    );
    expect(jest.mocked(Terminal.prototype.result).mock.lastCall?.[0]).toMatchObject({
      valid: true,
      access_keys: 0,
      settings: { CASK_PORT: "81" },
    });
  });

  test("a check of settings names a line of another program, but not its text", async () => {
    const file = `${await folders.make()}/env`;
    writeFileSync(file, "CASK_PORT=81\nrestOfSecret==\n");
    expect(await checkSettings(file)).toMatch(/^warning: line 2: is not a setting of cask;(?!.*Secret)/s);
  });

  test.each(["env/node0", "env/node1", "env/node2"])("%s has the form that all programs read alike", (file) => {
    expect(() => assertPlainForm(file, loadEnvFile(file))).not.toThrow();
  });

  test("a check of settings fails if systemd would not see the access keys", async () => {
    const file = `${await folders.make()}/env`;
    writeFileSync(file, "CASK_ACCESS_KEYS=a:secret-of-a:admin\n");
    expect(await checkSettings(file)).toBe("CASK_ACCESS_KEYS  set  (file)\nvalid");
    writeFileSync(file, "\uFEFFCASK_ACCESS_KEYS=a:secret-of-a:admin\n");
    await expect(checkSettings(file)).rejects.toThrow("systemd or Docker would misread line 1 of");
    for (const before of ["OTHER=C:\\", "# keys \\", 'OTHER="open']) {
      writeFileSync(file, `${before}\nCASK_ACCESS_KEYS=a:secret-of-a:admin\n`);
      await expect(checkSettings(file)).rejects.toThrow("systemd or Docker would misread line");
    }
    await expect(checkSettings(`${file}.none`)).rejects.toMatchObject({ code: "BAD_CONFIG" });
  });
});

describe("a command", () => {
  afterEach(() => jest.restoreAllMocks());

  test("that shows a problem has the exit code 1", async () => {
    jest.spyOn(NodeRequests.prototype, "json").mockResolvedValue({
      node: { uuid: "a", free_bytes: null, version: "", base_url: "" },
      members: [],
      notices: [{ level: "bad", text: "full", nodes: [] }],
    });
    expect(await cask("status")).toMatch(/\nPROBLEM: full\nexit 1$/);
  });

  test("finds a node that responds before it sends a change of keys, once", async () => {
    const send = jest
      .spyOn(NodeRequests.prototype, "send")
      .mockImplementation(async () => Response.json({ removed: true }));
    await cask("key remove a");
    expect(send.mock.calls).toMatchObject([["/healthz"], ["/keys/remove/", { isRepeatable: false }]]);
  });

  test("says whether stored keys need the old secret", async () => {
    jest.spyOn(NodeRequests.prototype, "json").mockResolvedValue({ keys: [], needs_old_secret: true });
    expect(await cask("key list")).toContain("\nKeep CASK_CLUSTER_SECRET_OLD");
  });

  test.each(["put FILE sized/", "put --by-hash FILE"])("shows the size and progress of a file: %s", async (line) => {
    const folders = new TemporaryFolders();
    const advance = jest.fn();
    const file = `${await folders.make()}/a`;
    writeFileSync(file, "a");
    const progress = jest
      .spyOn(Terminal.prototype, "progress")
      .mockImplementation((_name, _total, work) => work(advance));
    await cask(line.replace("FILE", file)).finally(() => folders.removeAll());
    expect(progress.mock.calls).toEqual([["a", 1, expect.any(Function)]]);
    expect(advance.mock.calls).toEqual([[1]]);
  });

  test.each([
    ["EPIPE", 0],
    ["ENOSPC", 1],
  ])("whose output fails with %s exits with %i", async (code, status) => {
    const on = jest.spyOn(process.stdout, "on").mockReturnThis();
    const write = jest.spyOn(process.stderr, "write").mockReturnValue(true);
    jest.spyOn(Terminal.prototype, "result").mockResolvedValue();
    jest.spyOn(process, "exit").mockImplementation((given) => {
      throw new Error(`exit ${given}`);
    });
    await run(["node", "cask", "completion", "bash"]);
    expect(() => stub<(error: object) => void>(on.mock.lastCall![1])({ code, message: "full" })).toThrow(
      `exit ${status}`,
    );
    expect(write.mock.calls).toEqual(status === 0 ? [] : [["cask: cannot write the output: full\n"]]);
  });
});
