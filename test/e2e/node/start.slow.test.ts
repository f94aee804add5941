import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { folders, start } from "../../support/processes/cask-start.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { PROJECT_ROOT } from "../../support/rules/source-files.ts";

const run = promisify(execFile);
afterAll(() => folders.removeAll());

test("cask start runs a cluster, stores a sample, and ends all nodes on Ctrl-C", async () => {
  const { child, notes, nodes } = await start(["--nodes", "3", "--sample"]);
  const [first, second, third] = nodes.map(({ url }) => new Cask(url)) as [Cask, Cask, Cask];
  expect(notes()).toContain("Fetched it from");
  await first.bucket("docs").put("a", "a");
  expect(await (await third.bucket("docs").get("a"))?.text()).toBe("a");

  // The client asks nodes that have a replica.
  const text = "b";
  const { key } = await second.store(text);
  const { copies } = await first.requests.json<{ copies: { base_url: string; state: string }[] }>(
    `/file/${key}/copies`,
  );
  const holders = copies.filter(({ state }) => state === "present").map(({ base_url: url }) => url);
  const all = new Probe({ nodes: nodes.map(({ url }) => url) });
  expect([...(await all.ownersOf(key))].sort()).toEqual(holders.sort());
  expect(keyOfBytes(Buffer.from(text))).toBe(key);

  child.kill("SIGINT");
  expect((await once(child, "exit"))[0]).toBe(0);
  for (const { url } of nodes) await expect(fetch(`${url}/healthz`)).rejects.toThrow();
}, 120_000);

test("a file is still there after the node that stored it has stopped, with the commands of the README", async () => {
  const { cwd, child, notes, nodes } = await start(["--nodes", "3"]);
  const readme = await readFile(`${PROJECT_ROOT}/README.md`, "utf8");
  const [, commands = ""] = /```sh\n(curl [^`]*kill [^`]*)```/.exec(readme) ?? [];
  const here = commands
    .replace("README.md", `${PROJECT_ROOT}/README.md`)
    .replaceAll(/http:\/\/127\.0\.0\.1:808(\d)/g, (_url, i: string) => nodes[Number(i)]?.url ?? "");
  const { stdout } = await run("bash", ["-e", "-c", here], { cwd });
  expect(stdout.endsWith(readme)).toBe(true);
  await until("the end of the node is reported", async () => notes().includes("ended"));
  child.kill("SIGINT");
  await once(child, "exit");
}, 60_000);

test("cask start says that a node has moved from a taken port, and its sample avoids the shell's proxy", async () => {
  const [taken] = await freePorts(3);
  const other = createServer((_request, response) => response.writeHead(403).end()).listen(taken, "127.0.0.1");
  await once(other, "listening");
  const file = join(await folders.make(), "node0");
  await writeFile(file, `CASK_PORT=${taken}\n`);
  const proxy = { HTTP_PROXY: `http://127.0.0.1:${taken}`, NODE_USE_ENV_PROXY: "1" };
  const env = { ...proxy, CASK_PORT: undefined, CASK_REPLICATION: "1" };
  const { child, notes, nodes } = await start([file, "--sample"], env);
  try {
    await until("the move is reported", async () => notes().includes(`${nodes[0]?.url}  (S3 at`));
    expect(notes()).toContain(`port ${taken} is taken, so the nodes have moved`);
    expect(notes()).toContain("Fetched it from");
  } finally {
    other.close();
    child.kill("SIGINT");
    await once(child, "exit");
  }
}, 60_000);

test("the nodes of cask start keep running if the disk has no room for the sample", async () => {
  const { child, notes, nodes } = await start(["--nodes", "2", "--sample"], { CASK_KEEP_FREE: "1000TB" });
  try {
    await until("the failure is reported", async () => notes().includes("CASK_KEEP_FREE="));
    for (const { url } of nodes) expect((await fetch(`${url}/healthz`)).status).toBe(200);
  } finally {
    child.kill("SIGINT");
    await once(child, "exit");
  }
}, 60_000);

class Probe extends Cask {
  override ownersOf(key: string) {
    return super.ownersOf(key);
  }
}
