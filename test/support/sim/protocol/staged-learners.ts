import type { Script, Stage } from "./stage.ts";
import { BUCKET } from "./world.ts";

/** Of six or more nodes, 1 to 5 vote. */
const ZONED = { needsMajority: true, staleReads: "auto", zones: "abc" } as const;

const votersOf = ({ world }: Stage) => world.voters.map(({ uuid }) => uuid).join("");

/** Returns the requests between nodes for one upload, without those for its bytes. */
export async function requestsPerUpload({ world, put, wait }: Stage, id: number): Promise<number> {
  await put(id, "first", "v1");
  await wait(1_000);
  const before = world.requestsCount;
  for (let i = 0; i < 20; i++) await put(id, `n${i}`, "v1");
  return (world.requestsCount - before) / 20;
}

export const WITH_LEARNERS = {
  "a learner's change waits for the leases between voters": [
    6,
    2,
    async ({ only, put, get, wait, until, node, expect }) => {
      await wait(15_000);
      await put(6, "a", "v1");
      await get(5, "a");
      await wait(1_000);
      const link = node(5).replicator.exchange.link("1");
      const { answer } = link;
      await until(() => link.answer !== answer); // its leases are new
      await wait(20);
      only("12 13 14 23 24 34 16 26 36 46");
      expect((await put(6, "a", "v2")).answer === "done", "the upload fails");
      await get(5, "a");
    },
    ZONED,
  ],

  "a learner does not believe a voter that is cut off with it": [
    6,
    2,
    async ({ only, put, get }) => {
      await put(6, "a", "v1");
      only("12 14 15 24 25 45 36");
      await put(1, "a", "v2");
      await get(6, "a");
    },
    ZONED,
  ],

  "a delete marker outlasts a learner that has an older upload": [
    6,
    2,
    async ({ node, links, put, wait, purgeOn, expect }) => {
      await put(6, "a", "v1");
      links((a, b) => (a === "6" || b === "6" ? "lost" : undefined));
      await put(1, "a", null);
      await wait(2_000);
      await purgeOn(1);
      const stable = node(1).replicator.stable();
      const seen = node(6).table.versionVector();
      expect(
        Object.entries(stable).every(([series, number]) => number <= (seen[series] ?? 0)),
        "a learner is overlooked",
      );
    },
    ZONED,
  ],

  "learners hear of a bucket's settings at once, and of uploads without being asked": [
    7,
    2,
    async ({ node, put, wait, expect }) => {
      await wait(15_000);
      for (const id of [1, 6, 1]) {
        const quotaBytes = 1_000 * id;
        void node(id).objects.bucketRequests.set(BUCKET, { quotaBytes });
        await wait(200);
        expect(node(7).objects.buckets.settings(BUCKET).quotaBytes === quotaBytes, "a learner has old settings");
      }
      await put(1, "a", "v1");
      await wait(3_500);
      expect(node(7).table.find(BUCKET, "a") !== null, "a learner lacks a name");
    },
    ZONED,
  ],

  "a learner replaces a voter that was removed, but not one that is down": [
    7,
    2,
    async (stage) => {
      const { world, host, put, get, wait, expect } = stage;
      await put(1, "a", "v1");
      world.stop(host(3));
      await wait(10_000);
      expect(votersOf(stage) === "1245", `${votersOf(stage)} vote`);
      world.remove(host(3));
      await wait(10_000);
      expect(votersOf(stage) === "12456", `${votersOf(stage)} vote after the removal`);
      for (const id of [1, 4, 7]) world.stop(host(id));
      expect((await get(6, "a")).answer === "v1", "the new voter does not count");
    },
    ZONED,
  ],

  "machines with 4, 1 and 1 disks survive the loss of the large one, as soon as their voters are chosen": [
    6,
    2,
    async ({ world, host, putIf, until, expect }) => {
      await until(() => world.voters.every(({ node }) => !node?.replicator.voting().isChanging));
      for (const id of [1, 2, 3, 4]) world.stop(host(id));
      await world.pass(2_000);
      expect((await putIf(5, "a", ["absent", "v1"])).answer === "done", "the upload fails");
    },
    { ...ZONED, zones: "aaaabc" },
  ],

  "a learner does not add its clock to those of the two voters on its machine": [
    7,
    2,
    async ({ host, node, wait, expect }) => {
      await wait(15_000);
      for (const id of [1, 4, 7]) host(id).wallErrorMs = 86_400_000;
      await wait(15_000);
      const { clock } = node(7).metastore;
      const right = node(2).metastore.clock;
      expect(clock.isOwnWrong && Math.abs(clock.wallMs() - right.wallMs()) < 1_000, "the wrong clock is not outvoted");
    },
    ZONED,
  ],

  "no upload fails while the majority is switched on and off again": [
    9,
    2,
    async (stage) => {
      const { world, host, node, put, restart, expect } = stage;
      const sent = [];
      for (const needsMajority of [true, false]) {
        for (let id = 1; id <= 9; id++) {
          void node(id).replicator.exchange.leave();
          await stage.until(() => false, 100);
          host(id).needsMajority = needsMajority;
          await restart(id);
          sent.push(await put((id % 9) + 1, `n${sent.length}`, "v1"));
        }
        for (let i = 0; i < 90; i++) sent.push(await put((i % 9) + 1, `n${sent.length}`, "v1", 150));
        await world.pass(3_000);
        expect(votersOf(stage) === (needsMajority ? "12345" : "123456789"), `${votersOf(stage)} vote`);
      }
      expect(
        sent.every(({ answer }) => answer === "done"),
        `uploads fail: ${sent.map(({ answer }) => answer)}`,
      );
    },
    { ...ZONED, needsMajority: false },
  ],

  "an upload costs four requests at a voter, and six at a learner": [
    9,
    2,
    async (stage) => {
      await stage.wait(15_000);
      const counts = [await requestsPerUpload(stage, 1), await requestsPerUpload(stage, 9)] as const;
      stage.expect(counts[0] < 5 && counts[1] < 7, `it costs ${counts}`);
    },
    ZONED,
  ],

  "an even number of voters announces an upload once": [
    4,
    2,
    async (stage) => {
      const count = await requestsPerUpload(stage, 1);
      stage.expect(count < 4, `it costs ${count}`);
    },
    { ...ZONED, zones: "" },
  ],
} as const satisfies Record<string, Script>;
