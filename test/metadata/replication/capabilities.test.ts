import { LinkedNodes } from "../../support/metadata/linked-nodes.ts";

test.each([
  ["0.2.0+abc", ["a", "b"]],
  ["0.3.0", ["a", "b"]],
  ["0.4.0", []],
])("before any peer has responded, the gossiped version %s rules out notifications on %j", async (version, lacking) => {
  const nodes = await LinkedNodes.open(["a", "b"], 2);
  await nodes.replaceDisk("a");
  nodes.version = version;
  expect(nodes.replicators.a.nodesLacking("notifications")).toEqual(lacking);
});

test("a member that sends no header blocks versioning until it is upgraded", async () => {
  const nodes = await LinkedNodes.open(["a", "b"], 2);
  const { a } = nodes.replicators;
  const check = () => a.assertAllHave("versioning", "delete old versions");
  await a.exchange.answerFetch({ member: "b", seen: {}, wallMs: 0, lacksNames: false, header: undefined });
  expect(check).toThrow("these nodes would delete old versions: upgrade them first: b");
  await nodes.round();
  expect(check).not.toThrow();
});
