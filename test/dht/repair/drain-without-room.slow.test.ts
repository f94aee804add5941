import type { Status } from "../../../src/api/status/status.ts";
import { MIB } from "../../../src/core/limits.ts";
import { reserveFor } from "../../../src/core/space-policy.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { SECRET, startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { until } from "../../support/processes/processes.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const SIZE = { totalBytes: 1_000 * MIB, keepFreeBytes: MIB };

let nodes: StartedNode[] = [];
let freeBytes = 0;

beforeEach(async () => {
  freeBytes = SIZE.totalBytes;
  jest.spyOn(MemoryBackend.prototype, "space").mockImplementation(async () => ({ ...SIZE, freeBytes }));
  nodes = await startNodes(2, {
    CASK_REPLICATION: "1",
    CASK_WRITE_QUORUM: "1",
    CASK_KEEP_FREE: "1MiB",
    CASK_HISTORY_GIVES_WAY: "true",
  });
  await untilFormed(nodes);
});

afterEach(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  jest.restoreAllMocks();
});

async function statusOf({ url }: StartedNode) {
  return (await (await fetch(`${url}/status/`)).json()) as Status;
}

const drain = ({ url }: StartedNode) =>
  fetch(`${url}/drain/`, { method: "POST", body: new URLSearchParams({ secret: SECRET }) });

/** Gives both nodes data. Afterwards, they have room for repair, but none beyond that of the history. */
async function fill(beforeShortage: () => Promise<void> = async () => undefined): Promise<void> {
  for (let i = 0; i < 40; i++) {
    const response = await fetch(`${nodes[0]!.url}/files/docs/${i}`, { method: "PUT", body: bytesOf(1_000, i + 1) });
    expect(response.ok).toBe(true);
  }
  await beforeShortage();
  freeBytes = reserveFor("history", SIZE);
  for (const node of nodes) {
    await until("the node has noticed its space", async () => (await statusOf(node)).node.free_bytes === freeBytes);
  }
}

test("a drain is refused if its replicas would take the space of the history", async () => {
  await fill();
  const response = await drain(nodes[0]!);
  expect(response.status).toBe(400);
  expect(await response.text()).toContain("Add a drive or a machine first");
  expect((await statusOf(nodes[0]!)).repair.drain.state).toBe("no");
});

test("while a node drains, the others stop repair before their history gives way", async () => {
  await fill(async () => expect((await drain(nodes[0]!)).ok).toBe(true));
  await until("the other node takes no repairs", async () => (await statusOf(nodes[1]!)).node.no_room_for === "repair");
});
