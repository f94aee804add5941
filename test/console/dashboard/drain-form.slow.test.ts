import type { StartedNode } from "../../../src/node/start-node.ts";
import type { Status } from "../../../src/serving/status/status.ts";
import { SECRET, startNodes, untilComplete } from "../../support/processes/local-nodes.ts";

let nodes: StartedNode[] = [];
afterAll(() => Promise.all(nodes.map((node) => node.stop())));

async function drainStateOf({ url }: StartedNode): Promise<string> {
  const status = (await (await fetch(`${url}/status/`)).json()) as Status;
  return status.repair.drain.state;
}

test("behind a load balancer, the button of a dashboard drains no other node than its own", async () => {
  nodes = await startNodes(3, { CASK_REPLICATION: "2" });
  await untilComplete(nodes);
  const [shown, other] = nodes as [StartedNode, StartedNode];
  const dashboard = await (await fetch(shown.url, { headers: { accept: "text/html" } })).text();
  const [, name, value = ""] = /name="(\w+)" value="([^"]*)">Drain this node/.exec(dashboard) ?? [];
  const body = new URLSearchParams({ secret: SECRET, ...(name && { [name]: value }) });

  const refusal = await fetch(`${other.url}/drain/`, { method: "POST", body });
  expect(await drainStateOf(other)).toBe("no");
  expect(await refusal.text()).toContain("has reached node1");

  await fetch(`${shown.url}/drain/`, { method: "POST", body });
  expect(await drainStateOf(shown)).not.toBe("no");
});
