import type { Need } from "../../../../src/model/metadata/replication/sync-state.ts";
import { LinkedNodes } from "../../../support/metadata/linked-nodes.ts";
import { addObject } from "../../../support/metadata/rows.ts";

const ALL_NEEDS: Need[] = ["completeCopy", "barrierReads", "localSettings", "clientService"];
const BACKLOG_COUNT = 1_100;

/** Three nodes, of which a has missed so many uploads. */
async function afterAbsence(missedCount: number) {
  const network = await LinkedNodes.open(["a", "b", "c"], 2);
  const { clock, metastores, replicators } = network;
  for (let i = 0; i < missedCount; i++) await addObject(metastores.b, "docs", `object ${i}`);
  await replicators.c.pull("all");
  await clock.advance(5_000);
  const release = network.holdLongAnswers();
  const provided = () => ALL_NEEDS.filter((need) => replicators.a.provides(need));
  async function laggingFor(asked: "a" | "b") {
    const asking = replicators[asked].lagging(clock.nowMs(), 1_000);
    await clock.advance(0);
    await clock.advance(1_000);
    return asking;
  }
  return { network, clock, replicators, release, provided, laggingFor };
}

test.each(["restart", "replaceDisk"] as const)(
  "after %s, a node serves no clients until it has its backlog",
  async (event) => {
    const { network, clock, replicators, release, provided } = await afterAbsence(BACKLOG_COUNT);
    await network[event]("a");
    expect(provided()).not.toContain("clientService");
    void replicators.a.rounds.step();
    for (const ms of [0, 1_000, 30_000]) {
      await clock.advance(ms);
      expect(provided()).toEqual(event === "restart" ? ["completeCopy"] : []);
    }
    release();
    await clock.advance(0);
    expect(provided()).toContain("clientService");
  },
);

test("the first node that starts after a power cut becomes ready without its peers", async () => {
  const { network, replicators, provided } = await afterAbsence(0);
  network.apart = "a";
  network.restart("a");
  expect(provided()).toEqual(["completeCopy", "barrierReads"]);
  await replicators.a.rounds.step();
  expect(provided()).toEqual(ALL_NEEDS);
});

test("a starting node waits five seconds for peers that hang", async () => {
  const { network, clock, replicators, provided } = await afterAbsence(0);
  network.send = async function* () {
    yield await new Promise<never>(() => undefined);
  };
  network.restart("a");
  void replicators.a.rounds.step();
  await clock.advance(0);
  await clock.advance(5_000);
  expect(provided()).not.toContain("clientService");
  await clock.advance(1);
  expect(provided()).toContain("clientService");
});

test("a running node serves clients during a burst of changes, unless that takes more than 20 seconds", async () => {
  const { clock, replicators, release, provided } = await afterAbsence(BACKLOG_COUNT);
  void replicators.a.pull("all");
  await clock.advance(0);
  await clock.advance(20_000);
  expect(provided()).toEqual(["completeCopy", "clientService"]);
  await clock.advance(1);
  expect(provided()).toEqual(["completeCopy"]);
  expect(replicators.a.status().catching_up).toContain("is fetching metadata");
  release();
  await clock.advance(0);
  expect(provided()).toEqual(ALL_NEEDS);
});

describe.each(["a", "b"] as const)("a survey by node %s", (asked) => {
  test("finds that node a lags, although that did not know it", async () => {
    const { release, provided, laggingFor } = await afterAbsence(BACKLOG_COUNT);
    expect(provided()).toEqual(ALL_NEEDS);
    expect(await laggingFor(asked)).toEqual(["a"]);
    release();
    expect(await laggingFor(asked)).toEqual([]);
  });

  test("delivers a few missing changes instead of reporting them", async () => {
    const { network, laggingFor } = await afterAbsence(3);
    expect(await laggingFor(asked)).toEqual([]);
    expect(network.metastores.a.table.totals()).toMatchObject([{ files: 3 }]);
  });
});
