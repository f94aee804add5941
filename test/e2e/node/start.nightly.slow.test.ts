import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { folders, start } from "../../support/processes/cask-start.ts";
import { until } from "../../support/processes/processes.ts";

afterAll(() => folders.removeAll());

test("cask start reports a node that ends, and the others continue", async () => {
  const { child, notes, nodes } = await start(["--nodes", "2"]);
  const children = await readFile(`/proc/${child.pid}/task/${child.pid}/children`, "utf8");
  process.kill(Number(children.trim().split(" ").at(-1)), "SIGKILL");
  await until("the end is reported", async () => notes().includes("To start the node again"));
  expect(notes()).toContain(`The node at ${nodes[1]?.url} ended`);
  expect((await fetch(`${nodes[0]?.url}/healthz`)).status).toBe(200);
  child.kill("SIGTERM");
  expect((await once(child, "exit"))[0]).toBe(0);
}, 120_000);
