import { hooksOf } from "../../../support/fakes/unwired-node.ts";
import { Stage } from "../../../support/sim/protocol/stage.ts";

test.each([
  ["it", 1],
  ["another node", 2],
])("a node notices an older copy of its data folder after changes through %s", async (_through, writer) => {
  const { world, host, node, put, get, wait } = await Stage.open({ nodes: 3, quorum: 2, staleReads: "auto" });
  await put(2, "a", "first");
  await wait(60_000);
  const copy = node(1).table.serialize();
  await put(writer, "a", "second");
  await wait(2_000);
  world.stop(host(3));
  await put(writer, "a", "third");
  for (const id of [1, 2]) world.stop(host(id));
  host(1).disk = copy;
  for (const id of [1, 3]) world.start(host(id));
  const onOldCopy = jest.spyOn(hooksOf(node(1).metastore), "onOldCopy");
  const whileAway = [(await get(3, "a")).answer, (await get(1, "a")).answer];
  world.start(host(2));
  await wait(5_000);
  expect([...whileAway, (await get(3, "a")).answer]).toEqual(["DONT_KNOW", "DONT_KNOW", "third"]);
  expect(onOldCopy.mock.calls.length > 0).toBe(true);
  expect(node(1).replicator.provides("completeCopy")).toBe(true);
});

test("an old copy that its peers reach, but that can't fetch from them, trusts neither its objects nor its access keys", async () => {
  const { world, host, node, put, get, wait, links, heal } = await Stage.open({
    nodes: 3,
    quorum: 3,
    staleReads: "auto",
  });
  await put(1, "a", "first");
  const copy = node(1).table.serialize();
  await put(1, "a", "second");
  world.stop(host(1));
  host(1).disk = copy;
  links((from, _to, method) => (from === host(1).uuid && method === "fetch" ? "lost" : undefined));
  world.start(host(1));
  await wait(2_000);

  expect((await get(1, "a")).answer).toBe("DONT_KNOW");
  expect(node(1).replicator.hasPulledIamWithin(60_000)).toBe(false);
  expect([1, 2].map((id) => node(id).replicator.isStuckInDoubt)).toEqual([true, false]);

  heal();
  await wait(10_000);
  expect((await get(1, "a")).answer).toBe("second");
  expect(node(1).replicator.hasPulledIamWithin(60_000)).toBe(true);
  expect(node(1).replicator.isStuckInDoubt).toBe(false);
});

/** Node 1 runs on an old copy. Node 2 has shown it that, and has failed before it answered. Node 3 lacks the same write. */
async function inDoubt(quorum: number) {
  const stage = await Stage.open({ nodes: 3, quorum, staleReads: "auto" });
  const { world, host, node, put, wait, links, heal } = stage;
  await put(1, "a", "first");
  const copy = node(1).table.serialize();
  if (quorum === 2) world.stop(host(3));
  await put(1, "a", "second");
  for (const id of quorum === 2 ? [1] : [1, 3]) world.stop(host(id));
  host(1).disk = copy;
  links((from, _to, method) => (from === host(1).uuid && method === "fetch" ? "lost" : undefined));
  world.start(host(1));
  await wait(2_000);
  world.stop(host(2));
  heal();
  return stage;
}

test("an old copy keeps its doubt across a restart, until the peer that has raised it answers", async () => {
  const { world, host, node, get, wait, restart } = await inDoubt(3);
  await restart(1);
  await wait(3_000);
  expect((await get(1, "a")).answer).toBe("DONT_KNOW");
  world.start(host(2));
  world.start(host(3));
  await wait(10_000);
  expect((await get(1, "a")).answer).toBe("second");
  expect(node(1).table.recall("doubt")).toEqual({});
});

test("an old copy in doubt makes up no quorum with a peer that lacks the same write", async () => {
  const { world, host, get, list, putIf, wait } = await inDoubt(2);
  world.start(host(3));
  await wait(3_000);
  expect([(await get(1, "a")).answer, (await get(3, "a")).answer]).toEqual(["DONT_KNOW", "DONT_KNOW"]);
  expect((await list(3, "a")).answer).toBe("DONT_KNOW");
  expect((await putIf(3, "a", ["first", "third"])).answer).toBe("DONT_KNOW");
});
