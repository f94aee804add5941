import { ClusterNetwork } from "../../support/gossip/cluster-network.ts";

test("counts messages and bytes by type, equally for sender and receiver", async () => {
  const network = new ClusterNetwork();
  const a = await network.node({ uuid: "a" });
  const b = await network.node({ uuid: "b", seeds: [a.gossipAddress] });
  await network.until("the nodes have joined", 5_000, () => b.gossip.members().length === 2);
  await network.pass(20_000);
  const [first, second] = [a, b].map(({ gossip }) => gossip.status());
  await network.stop();
  for (const type of ["ping", "ack", "alive", "pushPull"] as const) {
    expect(first?.messagesIn[type]?.count).toBeGreaterThan(0);
    expect(first?.messagesIn[type]).toEqual(second?.messagesOut[type]);
    expect(second?.messagesIn[type]).toEqual(first?.messagesOut[type]);
  }
  // Only push/pulls use TCP, and each is counted with all its bytes.
  expect(first?.messagesIn.pushPull?.bytes).toBe(first?.streamBytesIn);
  expect(second?.messagesOut.pushPull?.bytes).toBe(second?.streamBytesOut);
});
