import { divergenceIn } from "./backlog-judge.ts";
import type { Script, Stage } from "./stage.ts";

const OBJECT_COUNT = 40;
const OPTIONS = { hasBacklogs: true };

async function putAll({ put }: Stage, value: string): Promise<void> {
  for (let i = 0; i < OBJECT_COUNT; i++) await put(1, `n${i}`, value);
}

/** Starts node 3, and kills it after it has made a write so many times. */
async function runUntil({ world, host, until, expect }: Stage, write: string, times: number): Promise<void> {
  let count = 0;
  world.afterWrite = (writer, name) => {
    if (writer === host(3) && name === write && ++count === times) world.stop(writer);
  };
  world.start(host(3));
  await until(() => !host(3).node, 15_000);
  expect(!host(3).node, `node 3 has called ${write} only ${count} times`);
}

async function expectCaughtUp({ world, host, node, heal, wait, expect }: Stage): Promise<void> {
  heal();
  world.start(host(3));
  await wait(8_000);
  expect(node(3).replicator.provides("barrierReads"), "node 3 does not catch up");
  expect(divergenceIn(world) === null, "node 3 has other versions");
  expect(!node(3).table.get("SELECT 1 FROM staged UNION ALL SELECT 1 FROM scratch"), "the backlog is not removed");
}

/** Schedules in which a node is killed while it takes a backlog. */
export const WITH_BACKLOGS = {
  "a new disk fetches each row once, although it and its peer are killed": [
    3,
    2,
    async (stage) => {
      const { world, host, wait, put, only, restart, expect } = stage;
      await putAll(stage, "v1");
      world.wipe(host(3), Number.POSITIVE_INFINITY);
      only("12 13");
      await runUntil(stage, "stageBacklog", 15);
      await restart(1);
      await wait(3_000);
      await put(1, "n0", null);
      world.backlogs.rowCount = 0;
      await runUntil(stage, "stepBacklog", 5);
      await expectCaughtUp(stage);
      expect(world.backlogs.rowCount < OBJECT_COUNT, `${world.backlogs.rowCount} rows were sent after the first kill`);
    },
    OPTIONS,
  ],

  "a node takes its backlog from another peer if the first one stays away": [
    3,
    2,
    async (stage) => {
      const { world, host, wait, only, get, expect } = stage;
      world.stop(host(3));
      await putAll(stage, "v1");
      only("12 13");
      await runUntil(stage, "stageBacklog", 15);
      only("23");
      world.start(host(3));
      await wait(5_000);
      expect((await get(3, "n39")).answer === "v1", "node 3 waits for its first peer");
      await expectCaughtUp(stage);
    },
    OPTIONS,
  ],

  "a half-applied backlog answers no read and takes no write, and is finished without any peer": [
    3,
    2,
    async (stage) => {
      const { world, host, node, wait, only, get, expect } = stage;
      await putAll(stage, "v1");
      world.stop(host(3));
      await putAll(stage, "v2");
      await runUntil(stage, "stepBacklog", 10);
      only("12");
      host(3).isFull = true;
      world.start(host(3));
      expect(!node(3).replicator.provides("barrierReads"), "node 3 says that it is ready");
      expect((await get(3, "n0")).answer === "DONT_KNOW", "half a backlog has answered");
      host(3).isFull = false;
      let endedCount = 0;
      const removal = node(3).metastore.write("beginRemoval", 2 ** 48, 999);
      removal.then((rows) => (endedCount = rows.length)).catch(() => undefined);
      await wait(3_000);
      expect(endedCount === OBJECT_COUNT, `the garbage collector has seen ${endedCount} overwritten versions`);
      expect((await get(3, "n39")).answer === "v2", "node 3 has not finished its backlog");
      await expectCaughtUp(stage);
    },
    { ...OPTIONS, staleReads: "always" },
  ],

  "a resumed backlog does not bring back what was deleted and purged meanwhile": [
    3,
    2,
    async (stage) => {
      const { world, host, node, put, only } = stage;
      const deleteAndPurge = async (name: string) => {
        await put(1, name, null);
        // As if these nodes did not know of the third.
        for (const { table } of [node(1), node(2)]) {
          table.endRemoval(table.beginRemoval(2 ** 48, 999).map(({ id }) => id));
          table.purge(2 ** 48, table.versionVector(), 999);
        }
      };
      world.wipe(host(3), Number.POSITIVE_INFINITY);
      await putAll(stage, "v1");
      await deleteAndPurge("n0");
      only("12 13");
      await runUntil(stage, "stageBacklog", 15);
      await deleteAndPurge("n1");
      await runUntil(stage, "stepBacklog", 1);
      await expectCaughtUp(stage);
    },
    OPTIONS,
  ],
} as const satisfies Record<string, Script>;
