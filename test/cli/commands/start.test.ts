import { spawn } from "node:child_process";
import { EventEmitter } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { SingleBar } from "cli-progress";
import { LocalCluster, lastLines } from "../../../src/cli/commands/local-cluster.ts";
import type { Lines } from "../../../src/cli/commands/output.ts";
import { start } from "../../../src/cli/commands/start.ts";
import { Terminal } from "../../../src/cli/commands/terminal.ts";
import { NodeRequests } from "../../../src/client/node-requests.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { isPending, stub } from "../../support/fakes/stub.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

jest.mock("node:child_process", () => ({ ...jest.requireActual("node:child_process"), spawn: jest.fn() }));

/** Ends when the test says so. */
class Child extends EventEmitter {
  readonly pid = 7;
  readonly signalCode = null;
  exitCode: number | null = null;
  readonly stdout = { pipe: jest.fn((file) => file.end()), resume: jest.fn() };
  readonly stderr = { pipe: jest.fn(), resume: jest.fn() };
  readonly kill = jest.fn();

  report(liveCount: number, isReady = true, more = {}): void {
    const formed = { memberCount: liveCount, hasJoined: true, isComplete: true, quorum: 2, leastQuorum: 2 };
    this.emit("message", { kind: "report", isReady, formation: { ...formed, liveCount, ...more } });
  }

  exit(): void {
    this.exitCode = 0;
    this.emit("exit");
    this.emit("close");
  }
}

const folders = new TemporaryFolders();
const listeners = new Map<unknown, () => void>();
let children: Child[];
let root: string;
/** Whether new nodes report that they are ready, and have met one other. */
let becomeReady: boolean;
beforeEach(async () => {
  children = [];
  root = await folders.make();
  becomeReady = true;
  jest.mocked(spawn).mockImplementation(() => {
    const child = new Child();
    children.push(child);
    process.nextTick(() => child.report(2, becomeReady));
    return stub(child);
  });
  jest.spyOn(process, "once").mockImplementation((event, listener) => {
    listeners.set(event, listener as () => void);
    return process;
  });
});
afterEach(() => jest.restoreAllMocks());
afterAll(() => folders.removeAll());

async function clusterOf(...names: string[]) {
  const cluster = new LocalCluster(
    names.map((name) => ({ CASK_DISK_BACKEND_ROOT: `${root}/new/data/${name}/`, CASK_BASE_URL: name })),
    { HOME: "home", CASK_ZONE: "a" },
    jest.fn(),
  );
  await settle();
  return cluster;
}

test("a node has its own settings, a log, and a file with its process id until it has stopped", async () => {
  const cluster = await clusterOf("a");
  const child = children[0]!;
  const pid = `${root}/new/data/a.pid`;
  expect(Object.keys(jest.mocked(spawn).mock.lastCall![2].env!)).toEqual([
    "HOME",
    "CASK_DISK_BACKEND_ROOT",
    "CASK_BASE_URL",
  ]);
  expect(child.stderr.pipe).toHaveBeenCalledWith(
    expect.objectContaining({ path: `${root}/new/data/a.log`, flags: "a" }),
    { end: false },
  );
  expect(readFileSync(pid, "utf8")).toBe("7\n");
  listeners.get("exit")!();
  expect(child.kill).toHaveBeenCalledWith("SIGTERM");
  const stopped = cluster.stop();
  expect(await isPending(stopped)).toBe(true);
  child.exit();
  await stopped;
  expect(existsSync(pid)).toBe(false);
  expect(cluster.running).toEqual([]);
});

test("nodes may need minutes to meet, which is reported once after 30 seconds", async () => {
  let nowMs = 0;
  jest.spyOn(SystemClock.prototype, "nowMs").mockImplementation(() => nowMs);
  jest.spyOn(SystemClock.prototype, "sleep").mockImplementation(async () => {
    nowMs += 10_000;
    for (const child of children) child.report(nowMs < 300_000 ? 2 : 3);
  });
  const slow: unknown[] = [];
  await (await clusterOf("a", "b", "c")).ready(({ url }) => slow.push([url, nowMs]));
  expect(slow).toEqual([["a", 30_000]]);
  expect(nowMs).toBe(300_000);
});

test("any node that ends while the nodes start is an error with the end of its log", async () => {
  const cluster = await clusterOf("a", "b", "c");
  writeFileSync(cluster.nodes[2]!.log, "1\n2\n3\n4\n5\n6\n");
  children[2]!.exit();
  await expect(cluster.ready()).rejects.toThrow("the node at c did not start (exit code 0):\n2\n3\n4\n5\n6");
  writeFileSync(cluster.nodes[2]!.log, "");
  expect(lastLines(cluster.nodes[2]!)).toMatch(/c\.log is empty$/);
  expect(lastLines(stub({ log: `${root}/none` }))).toContain("none can't be read");
});

test("the wait for nodes ends when they are stopped", async () => {
  const cluster = await clusterOf("a", "b", "c");
  const ready = cluster.ready();
  const stopped = cluster.stop();
  for (const child of children) child.exit();
  await expect(Promise.all([ready, stopped])).resolves.toHaveLength(2);
});

test.each([
  [["a"], { CASK_ACCESS_KEYS: "app:secret-of-app:write" }],
  [["a", "b"], {}],
])("cask start %j says what to try, and reports a node that ends before Ctrl-C", async (names, env) => {
  const lines: string[] = [];
  const printed = Promise.withResolvers<string>();
  const terminal = stub<Terminal>({
    note: (text: Lines) => lines.push([text].flat().join("\n")),
    result: (_json: object, text: Lines) => printed.resolve([text].flat().join("\n")),
  });
  writeFileSync(`${root}/a.log`, "its last line");
  const done = start(
    terminal,
    names.map((name) => `${root}/${name}`),
    {},
    { CASK_PORT: "8080", CASK_S3_API_PORT: "9000", CASK_GOSSIP_PORT: "7946", ...env },
  );
  lines.push(await printed.promise);
  await settle();
  const outcome = done.catch(({ message }) => lines.push(`error: ${message}`));
  children[0]!.exit();
  await until("the end is reported", async () => lines.some((line) => line.includes("ended")));
  listeners.get("SIGINT")!();
  expect(await isPending(outcome)).toBe(names.length > 1);
  children[1]?.exit();
  await outcome;
  expect(lines.join("\n").replaceAll(root, "")).toMatchSnapshot();
});

test.each([
  [null, false, 1, 1],
  [0, true, 1, 1],
  [4e6, true, 4e6, 2.5e6],
])("progress towards %s bytes has a bar: %s, and is removed after a failure", async (total, hasBar, end, done) => {
  const [begin, update, stop] = (["start", "update", "stop"] as const).map((name) =>
    jest.spyOn(SingleBar.prototype, name).mockImplementation(() => undefined),
  );
  const [name, shown] = total === null ? ["a", "a".padEnd(20)] : ["x".repeat(50), "x".repeat(40)];
  const work = new Terminal({}).progress(name, total, async (advance) => {
    await settle();
    expect(stop).not.toHaveBeenCalled();
    advance(2.5e6);
    throw new Error("broken");
  });
  await expect(work).rejects.toThrow("broken");
  const { options } = begin!.mock.contexts[0] as { options: { format: string } };
  expect(options.format.includes("{bar}")).toBe(hasBar);
  expect(options).toMatchObject({ clearOnComplete: true, hideCursor: true });
  expect(begin).toHaveBeenCalledWith(end, 0, { name: shown, size: "0.0 MB" });
  expect(update).toHaveBeenCalledWith(done, { name: shown, size: "2.5 MB" });
  expect(stop).toHaveBeenCalledTimes(1);
});

test("a result waits for a slow reader", async () => {
  jest.spyOn(process.stdout, "write").mockReturnValueOnce(false);
  const written = new Terminal({}).result({}, "a");
  expect(await isPending(written)).toBe(true);
  process.stdout.emit("drain");
  await written;
});

describe("cask start", () => {
  const PORTS = { CASK_PORT: "8080", CASK_S3_API_PORT: "9000", CASK_GOSSIP_PORT: "7946" };

  function begin(env: Record<string, string> = {}) {
    jest.spyOn(LocalCluster.prototype, "stop").mockResolvedValue();
    const terminal = { note: jest.fn(), result: jest.fn(() => listeners.get("SIGTERM")!()) };
    return {
      ...terminal,
      done: start(stub(terminal), [`${root}/a`, `${root}/b`], { sample: true }, { ...PORTS, ...env }),
    };
  }

  /** The nodes store the sample, and return these bytes for it. */
  function answerWith(content: string): void {
    jest
      .spyOn(NodeRequests.prototype, "send")
      .mockImplementation(async (path) =>
        path === "/" ? Response.json({ key: "K", copies: 2 }) : new Response(content),
      );
  }

  async function notesOf({ note, done }: ReturnType<typeof begin>): Promise<string> {
    await done;
    return note.mock.calls.join("\n");
  }

  test("stores a sample on one node, and compares what another one returns", async () => {
    answerWith("Hello from cask\n");
    const { note, done } = begin();
    await done;
    expect(note.mock.calls.slice(-2)).toEqual([
      [["", "Stored a sample at http://127.0.0.1:8080: 2 replicas, key K"]],
      ['Fetched it from http://127.0.0.1:8081: "Hello from cask\\n"'],
    ]);
    answerWith("other bytes");
    expect(await notesOf(begin())).toContain("8081 returned different bytes");
  });

  test("goes on after a sample that fails, and for a full disk names the setting to lower", async () => {
    jest.spyOn(NodeRequests.prototype, "send").mockRejectedValue(new CaskError("NO_SPACE", "run cask purge"));
    const started = begin();
    const notes = await notesOf(started);
    expect(notes).toContain("CASK_KEEP_FREE=10MiB");
    expect(notes).not.toContain("purge");
    expect(started.result).toHaveBeenCalledTimes(1);
  });

  test.each([
    [{ http_proxy: "http://proxy" }, "127.0.0.1"],
    [{ HTTP_PROXY: "http://proxy", NO_PROXY: "localhost, .example.org" }, "'localhost,.example.org,127.0.0.1'"],
    [{ HTTP_PROXY: "http://proxy", NO_PROXY: "localhost,127.0.0.1" }, undefined],
    [{ all_proxy: "http://proxy", no_proxy: "*" }, undefined],
    [{ http_proxy: "" }, undefined],
  ])("with %j, the advised no_proxy is %s", async (env, advised) => {
    answerWith("Hello from cask\n");
    expect(/export no_proxy=(\S+)/.exec(await notesOf(begin(env)))?.[1]).toBe(advised);
  });

  test("prints no instructions after Ctrl-C while it waits for the nodes", async () => {
    becomeReady = false;
    const sleep = jest
      .spyOn(SystemClock.prototype, "sleep")
      .mockImplementation(() => new Promise(() => listeners.get("SIGINT")!()));
    const { result, done } = begin();
    await done;
    expect(result.mock.calls).toEqual([]);
    expect(sleep.mock.calls).toEqual([[100]]);
  });
});

test("a node continues if its log can't be written", async () => {
  await clusterOf("a");
  const { stdout, stderr } = children[0]!;
  stdout.pipe.mock.lastCall![0].emit("error", new Error("ENOSPC"));
  expect(stdout.resume.mock.calls).toEqual([[]]);
  expect(stderr.resume.mock.calls).toEqual([[]]);
});

test.each([
  ["the metadata of a node is incomplete", { isComplete: false }],
  ["a node allows for a lower quorum than any node uses", { leastQuorum: 1 }],
])("the cluster is not ready while %s, unless it has further members", async (_case, unformed) => {
  const cluster = await clusterOf("a", "b");
  children[1]!.report(2, true, unformed);
  const ready = cluster.ready();
  expect(await isPending(ready)).toBe(true);
  children[1]!.report(2, true, { ...unformed, memberCount: 3 });
  await ready;
});
