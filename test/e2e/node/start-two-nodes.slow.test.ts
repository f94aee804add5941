import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { freePorts } from "../../support/processes/free-ports.ts";
import { INHERITED, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** The ports of the nodes count up. */
async function freePair(): Promise<number> {
  const [first, second] = (await freePorts(2)) as [number, number];
  return second === first + 1 ? first : freePair();
}

test("cask start runs nodes until Ctrl-C, and reports one that ends", async () => {
  const cwd = await folders.make();
  const port = await freePair();
  const s3 = await freePair();
  const gossip = await freePair();
  const [first, second] = [port, port + 1].map((each) => `http://127.0.0.1:${each}`);
  const env = {
    ...INHERITED,
    CASK_PORT: `${port}`,
    CASK_S3_API_PORT: `${s3}`,
    CASK_GOSSIP_PORT: `${gossip}`,
    CASK_KEEP_FREE: "1MiB",
  };
  const child = spawn(process.execPath, [resolve("dist/cli/cask.js"), "start", "--nodes", "2", "--sample"], {
    cwd,
    env,
  });
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (text) => {
      output += text;
    });
  const printed = (text: string) => until(text, async () => output.includes(text) || child.exitCode !== null, 40_000);
  try {
    await printed("Press Ctrl-C to stop");
    for (const text of [
      "Starting 2 nodes:",
      `${second}  (data in data/node1`,
      `Stored a sample at ${first}: 2 replicas`,
      `Fetched it from ${second}`,
      `curl ${second}/files/`,
      "fetch it from another",
      "any credentials",
      "the secret for changes is in ",
    ])
      expect(output).toContain(text);
    process.kill(Number.parseInt(readFileSync(join(cwd, "data/node1.pid"), "utf8"), 10), "SIGKILL");
    await printed("To start the node again");
    expect(output).toContain(`The node at ${second} ended`);
    expect(output).toContain(`\nStill running: ${first}.`);
  } finally {
    child.kill("SIGINT");
  }
  expect(await closed).toEqual([0, null]);
  expect(output).not.toContain(`${first} ended`);
  expect(readdirSync(join(cwd, "data")).sort()).toEqual(["node0", "node0.log", "node0.secret", "node1", "node1.log"]);
  expect(readFileSync(join(cwd, "data/node0.log"), "utf8")).toContain(`serves ${first}`);
});
