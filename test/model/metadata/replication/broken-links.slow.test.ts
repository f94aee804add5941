import { withAddress } from "../../../../src/core/errors.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { Stage } from "../../../support/sim/protocol/stage.ts";
import { BUCKET } from "../../../support/sim/protocol/world.ts";

const open = () => Stage.open({ nodes: 3, quorum: 2 });

test("a conditional write is not sent to a decider that has just stopped answering", async () => {
  const { node, putIf, wait } = await open();
  await putIf(2, "a", ["absent", "v1"]);
  node(1).process.freeze(10_000);
  await wait(500);
  expect((await putIf(2, "b", ["absent", "v1"])).answer).toBe("done");
});

test("a delayed request does not make a peer count as behind, but a missed change does", async () => {
  const { node, put, only, wait } = await open();
  const { replicator } = node(1);
  const missingCounts = async () => {
    const [peers] = await Promise.all([replicator.missingChanges(BUCKET), wait(3_000)]);
    return peers.map(({ count }) => count);
  };
  const header = node(3).replicator["members"].header();
  const delayed = {
    member: "3",
    header,
    seen: replicator.exchange.link("3").versionVector,
    wallMs: 0,
    lacksNames: false,
  };
  await put(1, "a", "v1");
  await Promise.all([replicator.exchange.answerFetch(delayed), wait(10)]);
  expect(await missingCounts()).toEqual([0, 0]);
  const [duringRequest] = await Promise.all([missingCounts(), replicator.exchange.answerFetch(delayed)]);
  expect(duringRequest).toEqual([0, 0]);

  only("12");
  await put(1, "b", "v1");
  expect(await missingCounts()).toEqual([0, 1]);
});

test("a node that can't be reached loses its leases before a change has to wait for them", async () => {
  const { links, put, wait } = await open();
  links((_from, to) => (to === "3" ? "lost" : undefined));
  await wait(4_000);
  const { answer, ms } = await put(1, "a", "v1");
  expect(answer).toBe("done");
  expect((ms as number) < 1_100).toBe(true);
});

test.each<[string, (stage: Stage) => void]>([
  ["is frozen", ({ node }) => node(1).process.freeze(10_000)],
  ["is cut off", ({ only }) => only("23")],
  ["can ask, but not be asked", ({ links }) => links((_from, to) => (to === "1" ? "lost" : undefined))],
])("when the decider %s, conditional writes succeed again within 2.7 s, whenever that begins", async (_name, fail) => {
  const pausesMs: number[] = [];
  for (let phaseMs = 0; phaseMs < 600; phaseMs += 50) {
    const stage = await open();
    await stage.putIf(2, "a", ["absent", "v1"]);
    await stage.wait(phaseMs);
    fail(stage);
    const begunMs = stage.world.time.nowMs;
    for (let i = 0; i < 9 && (await stage.putIf(2, `b${i}`, ["absent", "v1"])).answer !== "done"; i++);
    pausesMs.push(stage.world.time.nowMs - begunMs);
  }
  expect(Math.max(...pausesMs)).toBeLessThan(2_700);
});

test("a node that should not decide, and meets a greater ballot, forwards its conditional writes", async () => {
  const { world, node, links, wait } = await open();
  const forwarded: string[] = [];
  links((from, to, method, isAnswer) => void (method === "decide" && !isAnswer && forwarded.push(from + to)));
  const members = node(2).replicator["members"];
  world.afterWrite = ({ uuid }) => {
    if (uuid !== "2" || members.ballot.life !== members.incarnation) return;
    members.note("3", { ...node(3).replicator["members"].header(), ballot: { number: 99, life: "other" } });
  };
  const change = { bucket: "docs", name: "a", expected: "present", id: null, from: "2" };
  const answer = node(2)
    .replicator.decider.decide(change)
    .catch(({ code }) => code);
  await wait(11_000);
  expect(await answer).toBe("PRECONDITION_FAILED");
  expect(forwarded).toEqual(["21"]);
});

test("retired rows count as settled, and later rows of their series don't", () => {
  const table = openTable(":memory:", "own");
  table.putDeleteMarker("docs", "old", "1".repeat(32));
  table.retire("retired-a", table.versionVector());
  table.putDeleteMarker("docs", "new", "2".repeat(32));
  const areSettled = (name: string) =>
    [{ name }, { prefix: name }].map((names) => table.areCovered({ bucket: "docs", ...names }, {}));
  expect([areSettled("old"), areSettled("new")]).toEqual([
    [true, true],
    [false, false],
  ]);
});

test("an error names the address of a node once", () => {
  const messages = ["refused", "http://a:80: refused"].map((message) => withAddress("http://a:80", message));
  expect(messages).toEqual(["http://a:80: refused", "http://a:80: refused"]);
});
