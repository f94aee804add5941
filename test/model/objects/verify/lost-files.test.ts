import { CaskError } from "../../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import type { ClusterView } from "../../../../src/dht/cluster/cluster-view.ts";
import { LostFiles, type NamedFile } from "../../../../src/model/objects/verify/lost-files.ts";
import { listOf } from "../../../conformance/steps.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { spyLog, streamOf, stub } from "../../../support/fakes/stub.ts";

const STATUSES = {
  present: { state: "present" },
  absent: { state: "absent" },
  quarantined: { state: "unknown", lacking: true },
  unreadable: { state: "unknown" },
};
type Answer = keyof typeof STATUSES | "down" | "failing";

const { signal } = new AbortController();
const keyOf = (text: string) => keyOfBytes(Buffer.from(text));
const FILE: NamedFile = { id: "1", bucket: "docs", name: "a", sizeBytes: 1, details: { parts: [{ key: keyOf("a") }] } };

function setUp(answers: Answer[], file = FILE) {
  const nodes = answers.map((answer, i) => ({
    uuid: String(i),
    live: answer !== "down",
    peer: {
      has: jest.fn(async (keys: Key[]): Promise<object[]> => {
        if (answer === "down" || answer === "failing") throw new Error("no response");
        return keys.map((key) => (key === keyOf("a") ? STATUSES[answer] : STATUSES.present));
      }),
    },
  }));
  const view = { nodes, ownNode: nodes[0], joined: true, order: () => nodes.filter(({ live }) => live).reverse() };
  const options = {
    pages: jest.fn(() => streamOf([file])),
    isCurrent: jest.fn(() => true),
    view: () => stub<ClusterView>(view),
    ownLosses: jest.fn(() => 0),
    foreground: { yieldTo: async () => undefined },
    clock: new ManualClock(),
    log: spyLog(),
  };
  const lostFiles = new LostFiles(options);
  const counts = () => lostFiles.step(signal).then(() => lostFiles.counts);
  return { ...options, nodes, view, counts, lostFiles };
}

test.each<[Answer[], number, number]>([
  [["absent", "present", "down"], 0, 0],
  [["absent", "absent"], 1, 0],
  [["quarantined", "absent"], 1, 0],
  [["absent", "down"], 0, 1],
  [["absent", "failing"], 0, 1],
  [["unreadable", "absent"], 0, 1],
])("with the answers %j, %i file is lost and %i unavailable", async (answers, lost, unavailable) => {
  expect(await setUp(answers).counts()).toEqual({ lost, unavailable });
});

test("objects stop counting as unavailable when all members are back, unless the next search finds them so", async () => {
  const { counts, lostFiles, nodes, clock } = setUp(["absent", "down"]);
  expect(await counts()).toEqual({ lost: 0, unavailable: 1 });
  for (const node of nodes) node.live = true;
  expect(lostFiles.counts).toEqual({ lost: 0, unavailable: 0 });
  await clock.advance(1_000);
  expect(await counts()).toEqual({ lost: 0, unavailable: 1 });
});

test("asks no other member if the first owner has the replica", async () => {
  const { counts, nodes } = setUp(["absent", "absent", "present"]);
  await counts();
  expect(nodes.map(({ peer }) => peer.has.mock.calls.length)).toEqual([0, 0, 1]);
});

test("a file is lost with one of its parts, and that is logged once", async () => {
  const { counts, log, clock } = setUp(["absent"], {
    ...FILE,
    details: { parts: [{ key: keyOf("b") }, { key: keyOf("a") }] },
  });
  await counts();
  await clock.advance(1_000);
  expect(await counts()).toEqual({ lost: 1, unavailable: 0 });
  expect(log.error.mock.calls.length).toBe(1);
});

test("a search that ends after a later one does not report a restored file as lost again", async () => {
  const { lostFiles, nodes, counts, log } = setUp(["absent"]);
  const earlier = lostFiles.search(signal);
  expect((await earlier.next()).value.found).toHaveLength(1);
  nodes[0]?.peer.has.mockResolvedValue([STATUSES.present]);
  expect(await counts()).toEqual({ lost: 0, unavailable: 0 });

  expect((await earlier.next()).done).toBe(true);
  expect(lostFiles.counts).toEqual({ lost: 0, unavailable: 0 });
  expect(log.error).not.toHaveBeenCalled();
});

test("a loss that only an overtaken search has seen is confirmed soon", async () => {
  const { lostFiles, nodes, counts, pages, clock } = setUp(["present"]);
  pages.mockReturnValueOnce(streamOf([], [FILE]));
  const earlier = lostFiles.search(signal);
  await earlier.next();
  expect(await counts()).toEqual({ lost: 0, unavailable: 0 });

  nodes[0]?.peer.has.mockResolvedValue([STATUSES.absent]);
  await listOf(earlier);
  await clock.advance(1_000);
  expect(await counts()).toEqual({ lost: 1, unavailable: 0 });
});

test("a file is not lost if it was deleted, its replica has moved, or other members may exist", async () => {
  const deleted = setUp(["absent"]);
  const moved = setUp(["present"]);
  const alone = setUp(["absent"]);
  deleted.isCurrent.mockReturnValue(false);
  moved.nodes[0]?.peer.has.mockResolvedValueOnce([STATUSES.absent]).mockResolvedValueOnce([STATUSES.absent]);
  alone.view.joined = false;
  for (const { counts } of [deleted, moved, alone]) expect(await counts()).toMatchObject({ lost: 0 });
});

test("searches every ten minutes, and soon after a member or a replica has failed", async () => {
  const { counts, clock, pages, nodes, ownLosses } = setUp(["present", "present"]);
  const searchesAfter = (ms: number) =>
    clock
      .advance(ms)
      .then(counts)
      .then(() => pages.mock.calls.length);
  expect(await searchesAfter(0)).toBe(1);
  expect(await searchesAfter(599_999)).toBe(1);
  expect(await searchesAfter(1)).toBe(2);
  Object.assign(nodes[1] as object, { live: false });
  expect(await searchesAfter(999)).toBe(2);
  expect(await searchesAfter(1)).toBe(3);
  expect(await searchesAfter(1_000)).toBe(3);
  ownLosses.mockReturnValue(1);
  expect(await searchesAfter(0)).toBe(4);
});

test("takes back its alarm soon, although each page has waited for a silent node", async () => {
  const { counts, clock, pages, nodes } = setUp(["absent", "failing"]);
  pages.mockImplementationOnce(async function* () {
    yield [FILE];
    await clock.advance(10_000);
    yield [FILE];
  });
  expect(await counts()).toMatchObject({ unavailable: 2 });
  nodes[1]?.peer.has.mockResolvedValue([STATUSES.present]);
  await clock.advance(1_000);
  expect(await counts()).toMatchObject({ unavailable: 0 });
});

test("rests four times as long as its pages took, within a limit", async () => {
  const { counts, clock, pages } = setUp(["present"]);
  const sleep = jest.spyOn(clock, "sleep").mockResolvedValue();
  pages.mockImplementationOnce(async function* () {
    for (const ms of [3, 3, 100, 1_000]) yield await clock.advance(ms).then(() => [FILE]);
  });
  await counts();
  expect(sleep.mock.calls.map(([ms]) => ms)).toEqual([24, 400, 500]);
});

test("has no counts while names may be missing", async () => {
  const { counts, pages } = setUp(["present"]);
  pages.mockImplementation(() => {
    throw new CaskError("DONT_KNOW", "incomplete");
  });
  expect(await counts()).toBeNull();
});
