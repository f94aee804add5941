import { randomBytes } from "node:crypto";
import { fetchFile, type NodeProcess, ProcessCluster, post } from "../../support/processes/processes.ts";
import { expectAll, storeSome } from "../../support/processes/stored-files.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("with one of three nodes killed, all files stay readable, and uploads that need 3 replicas fail and report that 2 were made", async () => {
  cluster = await ProcessCluster.start(3);
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  const files = await storeSome(first);
  await third.kill();
  for (const node of [first, second]) await expectAll(node, files);
  const refused = await post(first, Buffer.from("too few nodes are left"));
  expect(refused).toMatchObject({
    status: 503,
    success: false,
    copies: 2,
    wanted: 3,
    error: { code: "TOO_FEW_COPIES" },
  });
  // The replicas that were made stay and can be read.
  expect((await fetchFile(second, refused.key)).status).toBe(200);
}, 60_000);

test("a large download goes on while either of the nodes with a replica is killed", async () => {
  cluster = await ProcessCluster.start(3, { CASK_REPLICATION: "2", CASK_MAX_REPLICATION: "2" });
  const bytes = randomBytes(48 * 2 ** 20);
  const { key } = await post(cluster.node(0), bytes);
  const { copies } = await cluster
    .node(0)
    .json<{ copies: { base_url: string; state: string }[] }>(`/file/${key}/copies/`);
  const isHolder = ({ url }: NodeProcess) => copies.some((copy) => copy.base_url === url && copy.state === "present");
  const other = cluster.nodes.find((node) => !isHolder(node)) as NodeProcess;
  for (const holder of cluster.nodes.filter(isHolder)) {
    const received: Uint8Array[] = [];
    for await (const chunk of (await fetch(`${other.url}/file/${key}/`)).body as AsyncIterable<Uint8Array>) {
      if (received.push(chunk) === 3) await holder.kill();
    }
    expect(Buffer.concat(received).equals(bytes)).toBe(true);
    holder.start();
    await cluster.untilMet();
  }
}, 60_000);
