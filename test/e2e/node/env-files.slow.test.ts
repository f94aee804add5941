import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
const children: ChildProcess[] = [];
afterAll(async () => {
  for (const child of children) if (child.kill("SIGKILL")) await once(child, "exit");
  await folders.removeAll();
});

test("the files in env/ start three nodes that store and return a file", async () => {
  const cwd = await folders.make();
  const ports = await freePorts(9);
  const urls = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}`);
  for (const [i, url] of urls.entries()) {
    const env = {
      CASK_PORT: String(ports[i]),
      CASK_GOSSIP_PORT: String(ports[i + 3]),
      CASK_S3_API_PORT: String(ports[i + 6]),
      CASK_BASE_URL: url,
      CASK_NEIGHBORS: urls.filter((other) => other !== url).join(","),
    };
    const args = [`--env-file=${resolve(`env/node${i}`)}`, resolve("dist/main.js")];
    children.push(spawn(process.execPath, args, { cwd, env, stdio: "ignore" }));
  }
  const [first, , third] = urls.map((url) => new Cask(url)) as [Cask, Cask, Cask];
  await until("the nodes have met", async () => {
    const { members } = await first.requests.json<{ members: { state: string }[] }>("/status/");
    return members.filter(({ state }) => state === "alive").length === 2;
  });
  await first.bucket("docs").put("a.txt", "from node0");
  expect(await (await third.bucket("docs").get("a.txt"))?.text()).toBe("from node0");
}, 60_000);
