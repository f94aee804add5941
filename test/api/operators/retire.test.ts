import { retireMachine } from "../../../src/api/operators/retire.ts";
import { findMachine, machinesOf } from "../../../src/serving/status/machines.ts";
import type { Survey } from "../../../src/serving/status/survey.ts";
import { stub } from "../../support/fakes/stub.ts";
import { changed, surveyOf } from "../../support/fakes/surveys.ts";

/** Retires machine a. Returns the state, and the nodes that were removed. `report`: that of each running node. */
async function retire(survey: Survey, report: object = {}, force = false): Promise<string> {
  const nodes = survey.nodes.map(({ uuid, isUp }) => ({ uuid, live: isUp, writeable: isUp, peer: {} }));
  const view = { nodes, node: (uuid: string) => nodes[Number(uuid)], replication: 3, disagreements: [] };
  const removed: string[] = [];
  const context = {
    cluster: { view: () => view, retiredMs: () => 1 },
    departures: { retire: jest.fn() },
    forget: { forget: (uuid: string) => removed.push(uuid) },
  };
  const reports = new Map(survey.nodes.filter(({ isUp }) => isUp).map((state) => [state.uuid, { state, ...report }]));
  const { state } = await retireMachine(stub(context), stub({ ...survey, reports }), "a", force);
  return [state, ...removed].join(" ");
}

test("removes a machine that is down, but risks data only with force", async () => {
  const down = surveyOf("AAbbcc", 2, true, ["5"]);
  expect(await retire(down)).toBe("done 0 1");
  await expect(retire(changed(down, "0", { spread: 1 }))).rejects.toThrow("--force");
  expect(await retire(changed(down, "0", { spread: 1 }), {}, true)).toBe("done 0 1");
});

test("removes the dead nodes of a running machine, and ends when all nodes know that the rest is drained", async () => {
  expect(await retire(surveyOf("aAbcd", 2, true))).toBe("draining 1");
  const [draining, drain] = [changed(surveyOf("abcd", 2), "0", { isDraining: true }), { state: "done" }];
  expect(await retire(draining, { drain, removable: [] })).toBe("draining");
  expect(await retire(draining, { drain, removable: ["0"] })).toBe("done");
});

test("refuses a drain that can never end", async () => {
  await expect(retire(surveyOf("aabc", 2))).rejects.toThrow("Add a node first");
  await expect(retire(changed(surveyOf("abcd", 2), "1", { isDraining: true }))).rejects.toThrow("Add a node first");
  await expect(retire(changed(surveyOf("abcd", 2), "0", { isFailing: true }))).rejects.toThrow("refuses writes");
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
