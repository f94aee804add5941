import type { Script, Stage } from "./stage.ts";

const SLOW_MS = 50;

/** Writes through a node for five seconds, while another one reads. Returns how long the last write took. */
async function keepWriting({ put, get, wait }: Stage, writer = 1, reader = 3): Promise<number> {
  let lastMs = Number.POSITIVE_INFINITY;
  for (let i = 0; i < 25; i++) {
    lastMs = (await put(writer, "a", `v${i}`)).ms ?? Number.POSITIVE_INFINITY;
    await get(reader, "a");
    await wait(200);
  }
  return lastMs;
}

function slowNodesOf({ node }: Stage, id: number): string {
  return node(id).replicator.status().slow_nodes?.join() ?? "";
}

function turnsSlowAndFast(part: "delayMs" | "diskMs"): Script {
  const run = async (stage: Stage) => {
    const { host, node, expect } = stage;
    host(3)[part] = SLOW_MS;
    expect((await keepWriting(stage)) < SLOW_MS / 2, "writes wait for the slow node");
    expect(slowNodesOf(stage, 1) === "3" && slowNodesOf(stage, 3) === "", "the status names the wrong nodes");
    host(3)[part] = 0;
    await keepWriting(stage);
    expect(slowNodesOf(stage, 1) === "", "the node still counts as slow");
    expect(node(3).replicator.exchange.link("1").isLeased, "the node gets no lease again");
  };
  return [3, 2, run];
}

/** Node 1 knows that node 3 is far away, but has written nothing yet, so node 3 holds a lease. */
async function farWithLease({ host, node, wait, expect }: Stage): Promise<void> {
  host(3).delayMs = SLOW_MS;
  await wait(3_500);
  expect(node(3).replicator.exchange.link("1").isLeased, "a node that writes nothing withholds its lease");
}

export const WITH_SLOW_NODES = {
  "writes leave a distant node behind until it is near again": turnsSlowAndFast("delayMs"),
  "writes leave a node with a slow disk behind until it is fast again": turnsSlowAndFast("diskMs"),

  "no node is slow if all are equally far apart": [
    3,
    2,
    async (stage) => {
      for (const host of stage.world.hosts) host.delayMs = SLOW_MS;
      await keepWriting(stage);
      stage.expect(stage.world.recalledLeaseCount === 0, "a lease was recalled");
    },
  ],

  "a slow node returns its lease with the first write, and misses no later one": [
    3,
    2,
    async (stage) => {
      await farWithLease(stage);
      await stage.put(1, "a", "v1");
      await stage.get(3, "a", 0);
      const { ms = SLOW_MS } = await stage.put(1, "b", "v2");
      stage.expect(ms < SLOW_MS / 2, "the second write waits for the lease");
      await stage.get(3, "b");
    },
  ],

  "a lease that was on its way when it was recalled is not used": [
    3,
    2,
    async (stage) => {
      const { world, links, until, wait, put, get } = stage;
      await farWithLease(stage);
      let arrivesMs = 0;
      links((from, to, method, isAnswer) => {
        if (from !== "3" || to !== "1" || method !== "fetch" || !isAnswer) return undefined;
        arrivesMs ||= world.time.nowMs + 300;
        return arrivesMs;
      });
      await until(() => arrivesMs > 0);
      await put(1, "a", "v1");
      await wait(arrivesMs + 20 - world.time.nowMs);
      await put(1, "b", "v2");
      await get(3, "b");
    },
  ],

  "a change of a record waits for a slow node": [
    3,
    2,
    async (stage) => {
      stage.host(3).delayMs = SLOW_MS;
      await keepWriting(stage);
      stage.node(1).metastore.recordChanges++;
      const { ms = 0 } = await stage.put(1, "b", "v1");
      stage.expect(ms >= 2 * SLOW_MS, "the slow node may use a former setting");
    },
  ],

  "a distant machine slows down no learner of another machine": [
    9,
    2,
    async (stage) => {
      const { world, wait, expect } = stage;
      await wait(30_000);
      const near = world.hosts.filter(({ uuid }) => world.zoneOf(uuid) !== "c");
      for (const host of world.hosts) if (!near.includes(host)) host.delayMs = SLOW_MS;
      const learners = near.filter((host) => !world.voters.includes(host));
      expect(learners.length > 0, "there are no learners");
      for (const { uuid } of learners) {
        expect((await keepWriting(stage, Number(uuid))) < SLOW_MS, `node ${uuid} waits for the distant machine`);
      }
    },
    { needsMajority: true, zones: "abc" },
  ],
} as const satisfies Record<string, Script>;
