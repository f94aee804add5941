import { type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { expectAll } from "../../support/processes/stored-files.ts";

let cluster: ProcessCluster;
afterEach(() => cluster.stop());

test("with a write quorum of 2, uploads succeed while one of three nodes is down, and it gets its replicas later", async () => {
  cluster = await ProcessCluster.start(3, { CASK_WRITE_QUORUM: "2", CASK_RECONCILE_INTERVAL: "1" });
  const [first, second, third] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  await third.kill();
  const files = new Map<string, Buffer>();
  for (let i = 0; i < 10; i++) {
    const bytes = Buffer.from(`file ${i}`);
    const stored = await post(i % 2 ? first : second, bytes);
    expect(stored).toMatchObject({ status: 200, success: true, copies: 2, wanted: 3 });
    files.set(stored.key, bytes);
  }
  third.start();
  await cluster.untilMet();
  await until(
    "the third node holds all blobs",
    async () => (await third.json<Inventory>("/status/")).repair.inventory.keys === 10,
  );
  await expectAll(third, files);
}, 60_000);

interface Inventory {
  readonly repair: { readonly inventory: { readonly keys: number | null } };
}
