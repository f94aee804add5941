import { NameClients } from "./name-clients.ts";
import { type ProcessCluster, until } from "./processes.ts";

export const SETTINGS = { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" };

/** Freezes that many nodes in turn, and then kills one. */
export async function expectLinearizable(cluster: ProcessCluster, frozenCount: number): Promise<void> {
  const clients = new NameClients(cluster.nodes, "strict");
  await clients.during(8, async () => {
    await clients.untilAnswered(300);
    for (const node of cluster.nodes.slice(0, frozenCount)) {
      const failureCount = clients.failures.length;
      node.signal("SIGSTOP");
      // The others can only finish a write once the frozen node's lease has ended.
      await clients.untilUploaded(1);
      await until("a client gives up on a request", async () => clients.failures.length > failureCount);
      node.signal("SIGCONT");
      await cluster.untilMet();
      await clients.untilAnswered(300);
    }
    await cluster.node(0).kill();
    await clients.untilUploaded(50);
    cluster.node(0).start();
    await cluster.untilMet();
  });
  expect(clients.contradictions()).toEqual([]);
}
