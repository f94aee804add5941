import type { Api, StaleReads } from "../../../../src/model/metadata/object-version.ts";
import { Stage } from "../../../support/sim/protocol/stage.ts";
import { BUCKET } from "../../../support/sim/protocol/world.ts";

/** A cluster with the file "a". */
async function open(nodes: number, quorum: number, staleReads: StaleReads = "auto") {
  const stage = await Stage.open({ nodes, quorum, staleReads });
  await stage.put(1, "a", "v1");
  const find = async (id: number, api: Api, name = "a") => {
    let answer: string | undefined;
    stage
      .node(id)
      .objects.find(BUCKET, name, api)
      .then(
        ({ isStale }) => {
          answer = isStale ? "stale" : "current";
        },
        ({ code }) => {
          answer = code;
        },
      );
    await stage.until(() => answer);
    return answer;
  };
  const stop = async (...ids: number[]) => {
    for (const id of ids) stage.world.stop(stage.host(id));
    await stage.wait(2_500);
  };
  return { ...stage, find, stop };
}

test.each<[StaleReads, string]>([
  ["auto", "DONT_KNOW"],
  ["always", "stale"],
  ["never", "DONT_KNOW"],
])("with %s, a node that is cut off answers %s to all APIs", async (mode, answer) => {
  const { only, wait, find, list, put, node } = await open(3, 2, mode);
  only("12");
  await wait(2_500);
  expect([await find(3, "other"), await find(3, "cockatiel")]).toEqual([answer, answer]);
  // Never that a name is absent, nor a list, nor a change.
  expect(await find(3, "other", "b")).toBe("DONT_KNOW");
  expect((await list(3, "a")).answer).toBe("DONT_KNOW");
  expect((await put(3, "a", "v2")).answer).toBe("TOO_FEW_COPIES");
  expect(node(3).objects.findUnguarded(BUCKET, "a")?.details.etag).toBe("v1");
  const count = answer === "stale" ? 2 : 0;
  expect(node(3).objects.status()).toMatchObject({ cut_off: true, stale_reads: count, serves_stale: count > 0 });
});

test.each([
  { role: "voter", options: { nodes: 3, quorum: 2 } },
  { role: "learner", options: { nodes: 6, quorum: 2, needsMajority: true, zones: "abc" } },
])("an idle $role notices that it is no longer cut off, although gossip saw no change", async ({ role, options }) => {
  const { links, heal, wait, node } = await Stage.open(options);
  await wait(30_000);
  const replicators = Array.from({ length: options.nodes }, (_, i) => node(i + 1).replicator);
  const replicator = replicators.find(({ isLearner }) => isLearner === (role === "learner"))!;
  links((_from, _to, method) => (method === "gossip" ? undefined : "lost"));
  await wait(2_500);
  await Promise.all([replicator.pull("quorum"), wait(7_000)]);
  expect(replicator.status().cut_off).toBe(true);
  heal();
  await wait(9_000);
  expect(replicator.status().cut_off).toBe(false);
});

test("a node that knows that it is cut off does not wait again, and is current once it is back", async () => {
  const { only, heal, wait, get } = await open(3, 2, "always");
  only("12");
  await wait(2_500);
  expect([(await get(3, "a")).ms, (await get(3, "a")).ms].map((ms) => Math.round(ms as number))).toEqual([2_000, 100]);
  heal();
  await wait(4_000);
  expect(await get(3, "a")).toMatchObject({ answer: "v1", isStale: false });
});

test("with a low quorum and CASK_STALE_READS=always, plain changes go on without a majority, and the later one wins", async () => {
  const { only, heal, wait, put, putIf, get, find } = await open(3, 1, "always");
  only("23");
  await wait(2_500);
  const answers = [
    await put(1, "a", "v2"),
    await put(1, "b", null),
    await put(2, "a", "v3"),
    await putIf(1, "c", ["absent", "v4"]),
  ];
  expect(answers.map(({ answer }) => answer)).toEqual(["done", "done", "done", "TOO_FEW_COPIES"]);
  expect(await find(1, "other")).toBe("stale");
  heal();
  await wait(4_000);
  expect((await get(1, "a")).answer).toBe("v3");
});

test.each<[StaleReads, string]>([
  ["auto", "stale"],
  ["never", "DONT_KNOW"],
])(
  "with a quorum of 1 and %s, a node without all others changes nothing, and answers %s only to Cockatiel",
  async (mode, cockatiel) => {
    const { stop, put, find } = await open(3, 1, mode);
    await stop(3);
    expect((await put(1, "a", "v2")).answer).toBe("DONT_KNOW");
    expect(await find(1, "other")).toBe("DONT_KNOW");
    expect(await find(1, "cockatiel")).toBe(cockatiel);
  },
);

test("a lower quorum acknowledges no write that a member, which still runs with the former one, would miss", async () => {
  const { only, restart, wait, put, get } = await open(3, 3);
  only("12");
  for (const id of [1, 2]) await restart(id, 2);
  await wait(4_000);
  expect((await put(1, "a", "v2")).answer).toBe("TOO_FEW_COPIES");
  expect((await get(3, "a")).answer).toBe("v1");
});

test("a lower quorum restores uploads once the dead member is removed", async () => {
  const { world, host, stop, restart, wait, put } = await open(3, 3);
  await stop(3);
  for (const id of [1, 2]) await restart(id, 2);
  world.remove(host(3));
  await wait(8_000);
  expect((await put(1, "a", "v2")).answer).toBe("done");
});

test.each([2, 3])(
  "with all %i nodes as the quorum, the last one serves all files, also after its restart",
  async (nodes) => {
    const { world, host, restart, put, find, list } = await open(nodes, nodes, "never");
    await put(1, "b", "v2");
    for (const id of [1, 3].slice(0, nodes - 1)) world.stop(host(id));
    await restart(2);
    expect(await find(2, "other", "b")).toBe("current");
    expect(await find(2, "other", "c")).toBe("NOT_FOUND");
    expect((await list(2, "a")).answer).toBe("v1");
  },
);

test("with stale reads, a lower quorum restores uploads and conditional writes beside a dead member", async () => {
  const { stop, restart, wait, put, putIf, get } = await open(3, 3, "always");
  await stop(3);
  expect((await put(1, "a", "v2")).answer).toBe("TOO_FEW_COPIES");
  for (const id of [1, 2]) await restart(id, 2);
  await wait(4_000);
  const answers = [await put(1, "a", "v2"), await putIf(2, "a", ["v2", "v3"]), await get(1, "a")];
  expect(answers.map(({ answer }) => answer)).toEqual(["done", "done", "v3"]);
});

test.each([2, 3])(
  "with stale reads and a quorum of %i, a node that is added beside a dead one stores and serves files",
  async (quorum) => {
    const { stop, join, wait, put, putIf, get } = await open(3, quorum, "always");
    await stop(3);
    join();
    await wait(3_000);
    const answers = [
      await put(1, "a", "v2"),
      await put(4, "a", "v3"),
      await putIf(4, "a", ["v3", "v4"]),
      await get(4, "a"),
    ];
    expect(answers.map(({ answer }) => answer)).toEqual(["done", "done", "done", "v4"]);
  },
);

test("metadata reaches a node that missed it without any client", async () => {
  const { links, heal, wait, put, node } = await open(3, 2);
  await wait(15_000);
  links((a, b, method) => (method !== "gossip" && (a === "3" || b === "3") ? "lost" : undefined));
  await put(1, "b", "v2");
  await wait(15_000);
  heal();
  await wait(61_000);
  expect(node(3).objects.findUnguarded(BUCKET, "b")).not.toBeNull();
});

test("changes don't wait for the lease of a node that has stopped", async () => {
  const { world, host, node, wait, put } = await open(3, 2);
  void node(3).replicator.exchange.leave();
  await wait(20);
  world.stop(host(3));
  expect((await put(1, "a", "v2")).ms).toBeLessThan(100);
});

test("another node answers for one whose disk is full, which never serves what it knows to be replaced", async () => {
  const { host, put, get, list, stop } = await open(3, 2, "always");
  await put(1, "b", "v1");
  host(3).isFull = true;
  await put(1, "a", "v2");
  expect([await get(3, "a"), await list(3, "a")]).toMatchObject([{ answer: "v2" }, { answer: "v2" }]);
  await stop(1, 2);
  expect((await get(3, "a")).answer).toBe("DONT_KNOW");
});

test("with a quorum of 2 of 3, S3 gets no stale answer at the moment at which a node is reached again", async () => {
  const { world, node, only, put, get, wait } = await Stage.open({ nodes: 3, quorum: 2, staleReads: "auto" });
  await put(1, "a", "v1");
  only("12");
  await put(1, "a", "v2");
  await get(3, "a");
  // as after an answer that came too late for the fetch of this read
  const link = node(3).replicator.exchange.link("1");
  const sent = await get(3, "a", 50);
  Object.assign(link, { answeredMs: node(3).process.nowMs(), failure: undefined });
  await wait(100);
  expect(world.judge()).toBeNull();
  expect(sent.answer).toBe("DONT_KNOW");
});
