import { Stage } from "../../../support/sim/protocol/stage.ts";

test("idle nodes learn that the last node has raised its write quorum, and then read without it", async () => {
  const stage = await Stage.open({ nodes: 3, quorum: 1 });
  await stage.put(1, "a", "stored");
  for (const id of [1, 2, 3]) {
    await stage.restart(id, 2);
    await stage.wait(20_000);
  }
  await stage.wait(70_000);
  expect([1, 2, 3].map((id) => stage.node(id).replicator.voting().leastQuorum)).toEqual([2, 2, 2]);

  stage.only("12");
  const { answer } = await stage.get(1, "a");
  expect(answer).toEqual("stored");
});
