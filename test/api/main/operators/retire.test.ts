import { retireMachine } from "../../../../src/api/main/operators/retire.ts";
import { findMachine, machinesOf } from "../../../../src/api/status/machines.ts";
import type { Survey } from "../../../../src/api/status/survey.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { changed, surveyOf } from "../../../support/fakes/surveys.ts";

/** Retires machine a, and adds the ids of the removed nodes to the result. Each running node sends `report`. */
async function retire(survey: Survey, { report = {}, force = false } = {}) {
  const nodes = survey.nodes.map(({ uuid, isUp }) => ({ uuid, live: isUp, writeable: isUp, peer: {} }));
  const view = { nodes, node: (uuid: string) => nodes[Number(uuid)], replication: 3, disagreements: [] };
  const removed: string[] = [];
  const context = {
    cluster: { view: () => view, retiredMs: () => 1 },
    objects: { buckets: { totals: () => [{ files: 40, bytes: 400 }], endedTotals: () => undefined } },
    departures: { retire: jest.fn() },
    forget: { forget: (uuid: string) => removed.push(uuid) },
  };
  const reports = new Map(survey.nodes.filter(({ isUp }) => isUp).map((state) => [state.uuid, { state, ...report }]));
  const progress = await retireMachine(stub(context), stub({ ...survey, reports }), "a", { force });
  return { ...progress, removed };
}

test("removes a machine that is down, but risks data only with force", async () => {
  const down = surveyOf("AAbbcc", { writeQuorum: 2, needsMajority: true, learners: ["5"] });
  expect(await retire(down)).toMatchObject({ state: "done", removed: ["0", "1"] });
  await expect(retire(changed(down, "0", { spread: 1 }))).rejects.toThrow("--force");
  expect(await retire(changed(down, "0", { spread: 1 }), { force: true })).toMatchObject({
    state: "done",
    removed: ["0", "1"],
  });
});

test("removes the dead nodes of a running machine, and ends when all nodes know that the rest is drained", async () => {
  expect(await retire(surveyOf("aAbcd", { writeQuorum: 2, needsMajority: true }))).toMatchObject({
    state: "draining",
    removed: ["1"],
  });
  const draining = changed(surveyOf("abcd", { writeQuorum: 2 }), "0", { isDraining: true });
  const drained = (removable: string[]) => ({ report: { drain: { state: "done" }, removable } });
  expect(await retire(draining, drained([]))).toMatchObject({ state: "draining", removed: [] });
  expect(await retire(draining, drained(["0"]))).toMatchObject({ state: "done", removed: [] });
});

test("refuses a drain that can never end", async () => {
  await expect(retire(surveyOf("aabc", { writeQuorum: 2 }))).rejects.toThrow("Add a node first");
  await expect(retire(changed(surveyOf("abcd", { writeQuorum: 2 }), "1", { isDraining: true }))).rejects.toThrow(
    "Add a node first",
  );
  await expect(retire(changed(surveyOf("abcd", { writeQuorum: 2 }), "0", { isFailing: true }))).rejects.toThrow(
    "refuses writes",
  );
});

test("refuses a drain that does not fit unless it is forced, and warns of that and of a dead machine's data", async () => {
  const withRoom = (roomBytes: number) => ({
    report: { space: { replicas: 30, extraReplicas: 0, reclaimableBytes: 0, roomBytes } },
  });
  const running = surveyOf("abcd", { writeQuorum: 2 });
  const warning = expect.stringContaining("lack about 30 bytes");
  expect(await retire(running, withRoom(100))).toMatchObject({ state: "draining", warning: undefined });
  await expect(retire(running, withRoom(90))).rejects.toThrow("does not fit");
  expect(await retire(running, { ...withRoom(90), force: true })).toMatchObject({ state: "draining", warning });
  expect(await retire(surveyOf("Abcd", { writeQuorum: 2 }), withRoom(90))).toMatchObject({ state: "done", warning });
});

test("warns if fewer than three machines remain", async () => {
  expect((await retire(surveyOf("aabbcc", { writeQuorum: 2, needsMajority: true }))).warning).toContain(
    "leaves 2 machines",
  );
});

test("finds a machine by id, host or URL, with those of its nodes that have no machine id", () => {
  const machines = machinesOf([
    { uuid: "1", base_url: "http://a:1", zone: "rack", machine: "id" },
    { uuid: "2", base_url: "http://a:2", zone: "rack" },
    { uuid: "3", base_url: "http://b:1", zone: "rack" },
    { uuid: "4", base_url: "http://c:1", zone: "" },
    { uuid: "5", base_url: "http://c:2", zone: "" },
  ]);
  const find = (name: string) => findMachine(machines, name).nodes.join("");
  expect(["id", "a", "http://a:2/", "b", "c:2"].map(find)).toEqual(["12", "12", "12", "3", "5"]);
  expect(() => find("c")).toThrow("several machines");
  expect(() => find("d")).toThrow("no machine");
});
