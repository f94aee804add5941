import type { Status } from "../../../../src/api/status/status.ts";
import type { StartedNode } from "../../../../src/server/node/start-node.ts";
import { SECRET, startNodes, untilFormed } from "../../../support/processes/local-nodes.ts";

let nodes: StartedNode[] = [];
let shown: StartedNode;
let other: StartedNode;
beforeAll(async () => {
  nodes = await startNodes(3, { CASK_REPLICATION: "2" });
  await untilFormed(nodes);
  [shown, other] = nodes as [StartedNode, StartedNode];
}, 60_000);
afterAll(() => Promise.all(nodes.map((node) => node.stop())));

async function statusOf({ url }: StartedNode): Promise<Status> {
  return (await (await fetch(`${url}/status/`)).json()) as Status;
}

async function isDraining(node: StartedNode): Promise<boolean> {
  return (await statusOf(node)).repair.drain.state !== "no";
}

async function isPaused(node: StartedNode): Promise<boolean> {
  return (await statusOf(node)).workers.find(({ name }) => name === "scrub")?.state === "paused";
}

/** Sends the maintenance form of one node's dashboard to the node that a load balancer has chosen. */
async function sendForm(from: StartedNode, to: StartedNode, path: string, button = {}): Promise<string> {
  const dashboard = await (await fetch(from.url, { headers: { accept: "text/html" } })).text();
  const [, name, value = ""] =
    /<form method="post"><input type="hidden" name="(\w+)" value="([^"]*)">/.exec(dashboard) ?? [];
  const body = new URLSearchParams({ secret: SECRET, ...(name && { [name]: value }), ...button });
  return (await fetch(to.url + path, { method: "POST", body })).text();
}

describe("behind a load balancer, a dashboard", () => {
  test("pauses and resumes a worker on no other node than its own", async () => {
    expect(await sendForm(shown, other, "/workers/scrub/pause/")).toContain("has reached node1");
    expect(await isPaused(other)).toBe(false);
    await sendForm(shown, shown, "/workers/scrub/pause/");
    expect(await isPaused(shown)).toBe(true);

    expect(await sendForm(other, shown, "/workers/scrub/resume/")).toContain("has reached node0");
    expect(await isPaused(shown)).toBe(true);
    await sendForm(shown, shown, "/workers/scrub/resume/");
    expect(await isPaused(shown)).toBe(false);
  });

  test("begins and cancels a drain on no other node than its own", async () => {
    expect(await sendForm(shown, other, "/drain/")).toContain("has reached node1");
    expect(await isDraining(other)).toBe(false);
    await sendForm(shown, shown, "/drain/");
    expect(await isDraining(shown)).toBe(true);

    expect(await sendForm(other, shown, "/drain/", { cancel: "true" })).toContain("has reached node0");
    expect(await isDraining(shown)).toBe(true);
    await sendForm(shown, shown, "/drain/", { cancel: "true" });
    expect(await isDraining(shown)).toBe(false);
  });
});
