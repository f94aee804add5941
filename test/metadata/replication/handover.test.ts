import { Stage } from "../../support/sim/protocol/stage.ts";

/** Drains node 4 of 4, and cuts it off from some nodes at the moment when it resigns. */
async function resignUnheardBy(unaware: string[]) {
  const stage = await Stage.open({ nodes: 4, quorum: 2, needsMajority: true, staleReads: "auto" });
  const { host, node, put, until, links, wait } = stage;
  await put(4, "a", "v1");
  host(4).draining.add("4");
  await until(() => node(4).replicator.isLearner, 30_000);
  const isCut = (from: string, to: string) => from === "4" && unaware.includes(to);
  links((from, to) => (isCut(from, to) || isCut(to, from) ? "lost" : undefined));
  await put(3, "b", "v1");
  await wait(10_000);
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

test("it goes on counting a resigned node whose changes fewer than a write quorum have fetched", async () => {
  const { world, host, wait, votersAt } = await resignUnheardBy(["1", "2"]);
  world.stop(host(4));
  await wait(30_000);
  expect([1, 2, 3].map(votersAt)).toEqual(["1234", "1234", "123"]);
});
