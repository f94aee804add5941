import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { openSync, readdirSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { Readable } from "node:stream";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const started: ChildProcess[] = [];
afterEach(() => {
  for (const node of started.splice(0)) node.kill("SIGKILL");
});
afterAll(() => folders.removeAll());

async function start(settings: Record<string, string>, stdio: StdioOptions = "ignore") {
  const [port] = await freePorts(1);
  const own = { CASK_PORT: String(port), CASK_HOST: "127.0.0.1", CASK_DISK_BACKEND_ROOT: await folders.make() };
  const node = spawn(process.execPath, [resolve("dist/main.js")], { env: { ...own, ...settings }, stdio });
  started.push(node);
  const url = `http://127.0.0.1:${port}`;
  const isReady = () =>
    fetch(`${url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until("the node is ready", isReady);
  return { node, url };
}

/** These tests need /proc and /dev/full. */
const onLinux = process.platform === "linux" ? test : test.skip;

onLinux.each([
  [{ CASK_MAX_PROCS: "7" }, 7],
  [{}, 8],
])("with %j, %i threads access files", async (settings, count) => {
  const { node } = await start(settings);
  const tasks = `/proc/${node.pid}/task`;
  const names = readdirSync(tasks).map((id) => readFileSync(`${tasks}/${id}/comm`, "utf8").trim());
  expect(names.filter((name) => name === "libuv-worker")).toHaveLength(count);
});

describe("a node continues to serve if its log cannot be written because", () => {
  async function servesOn(url: string): Promise<void> {
    // each of these is logged
    for (let i = 0; i < 3; i++) expect((await fetch(`${url}/drain/`, { method: "POST" })).status).toBe(403);
    expect(await (await fetch(`${url}/log/`)).text()).toContain("cluster secret is missing or wrong");
  }

  onLinux("the disk is full", async () => {
    const { url } = await start({}, ["ignore", openSync("/dev/full", "w"), "ignore"]);
    await servesOn(url);
  });

  test("the reader of the pipe has exited", async () => {
    const { node, url } = await start({}, ["ignore", "pipe", "ignore"]);
    const output = node.stdout as Readable;
    await once(output, "data");
    output.destroy();
    await servesOn(url);
    expect(node.exitCode).toBeNull();
  });
});
