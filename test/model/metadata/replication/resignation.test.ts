import { Stage } from "../../../support/sim/protocol/stage.ts";

/** Drains node 4 of 4, and cuts it off from some nodes at the moment when it resigns. The others fetch its changes. */
async function resignUnheardBy(unaware: string[]) {
  const stage = await Stage.open({ nodes: 4, quorum: 2, needsMajority: true, staleReads: "auto" });
  const { host, node, put, until, links, wait } = stage;
  await put(4, "a", "v1");
  host(4).draining.add("4");
  await until(() => node(4).replicator.isLearner, 30_000);
  const isCut = (from: string, to: string) => from === "4" && unaware.includes(to);
  links((from, to) => (isCut(from, to) || isCut(to, from) ? "lost" : undefined));
  await put(3, "b", "v1");
  await wait(1_500); // too short for gossip to declare node 4 dead
  const votersAt = (id: number) => node(id).replicator.voting().voters.toSorted().join("");
  return { ...stage, votersAt };
}

test("a node that has missed a handover stops counting the drained node without its answer", async () => {
  const { world, host, get, wait, votersAt } = await resignUnheardBy(["1"]);
  world.stop(host(4));
  await wait(30_000);
  expect([1, 2, 3].map(votersAt)).toEqual(["123", "123", "123"]);

  world.stop(host(2));
  expect((await get(1, "a")).answer).toBe("v1");
});

test("one successor is enough for that, so a new disk becomes complete although the drained node was never removed", async () => {
  const { world, host, node, put, get, wait, wipe, votersAt } = await resignUnheardBy(["1", "2"]);
  world.stop(host(4));
  await wipe(2);
  await wait(30_000);
  expect([1, 2, 3].map(votersAt)).toEqual(["123", "123", "123"]);
  expect(node(2).replicator.provides("completeCopy")).toBe(true);

  world.stop(host(3));
  expect([(await get(2, "a")).answer, (await put(1, "a", "v2")).answer]).toEqual(["v1", "done"]);
});

test("nodes with new disks wait for a resigned voter that has the only copy of a write", async () => {
  const stage = await Stage.open({ nodes: 3, quorum: 2, needsMajority: true, staleReads: "auto" });
  const { world, host, node, put, get, wait, until, links, heal, wipe, join } = stage;
  await put(1, "a", "old");

  // Node 1 answers the others, but gets none of their changes.
  links((from, to, method) => {
    const bringsChanges = (method === "fetch" && from === "1") || (method === "announce" && to === "1");
    return bringsChanges ? "lost" : undefined;
  });
  await wait(3_000);
  expect((await put(3, "a", "new")).answer).toBe("done");
  host(3).draining.add("3");
  await until(() => node(3).replicator.isLearner, 40_000);
  void node(3).replicator.pendingResignation(); // tells the others
  await wait(1_000);
  world.stop(host(3));
  await wipe(2);
  heal();
  join();
  await wait(30_000);
  const answersAt = async (...ids: number[]) => {
    const answers = [];
    for (const id of ids) answers.push((await get(id, "a")).answer);
    return answers;
  };
  expect(await answersAt(1, 2, 4)).toEqual(["DONT_KNOW", "DONT_KNOW", "DONT_KNOW"]);

  world.start(host(3));
  await wait(30_000);
  world.remove(host(3));
  await wait(10_000);
  expect(await answersAt(1, 2, 4)).toEqual(["new", "new", "new"]);
});
