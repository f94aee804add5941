import type { NodeSpace } from "../../../src/api/schemas/overview.ts";
import { clusterSpaceOf, shortfallWithout } from "../../../src/api/status/capacity.ts";
import { ownSpace } from "../../../src/api/status/space.ts";
import type { Survey } from "../../../src/api/status/survey.ts";
import { stub } from "../../support/fakes/stub.ts";

/** 120 blobs of 10 bytes. */
const SIZES = { currentBytes: 1_000, historyBytes: 200, versionsCount: 120 };

/** The blobs have three replicas, spread evenly. The first letter of a drive is its machine. */
function surveyOf(rooms: Record<string, number | null>, more: Partial<NodeSpace> = {}): Survey {
  const uuids = Object.keys(rooms);
  const usual = { replicas: 360 / uuids.length, extraReplicas: 0, storedBytes: null, reclaimableBytes: 0 };
  return stub({
    replication: 3,
    nodes: uuids.map((uuid) => ({ uuid, isUp: true, isDraining: false })),
    machines: [...Map.groupBy(uuids, (uuid) => uuid[0])].map(([id, nodes]) => ({ id, nodes })),
    reports: new Map(uuids.map((uuid) => [uuid, { space: { ...usual, roomBytes: rooms[uuid], ...more } }])),
  });
}

test.each([
  ["four machines with just enough room", { a: 300, b: 300, c: 300, d: 300 }, 0],
  ["four machines with too little", { a: 200, b: 200, c: 200, d: 200 }, 300],
  ["a small machine, for which large ones can't make up", { a: 100, b: 9_000, c: 9_000, d: 9_000 }, 200],
  ["three machines with one drive, which have nothing to copy", { a: 0, b: 0, c: 0 }, 0],
  ["three machines with two drives", { a1: 100, a2: 100, b1: 100, b2: 100, c1: 100, c2: 100 }, 800],
  ["one machine, which can lose a drive", { a1: 200, a2: 200, a3: 200, a4: 200 }, 300],
  ["backends without a limit", { a: null, b: null, c: null, d: null }, 0],
])("the shortfall of %s", (_name, rooms, expected) => {
  expect(clusterSpaceOf(surveyOf(rooms), SIZES).shortfall_bytes).toBe(expected);
});

const TIGHT = { a: 200, b: 200, c: 200, d: 200 };

test("extra replicas and reclaimable bytes are shown, and count as room", () => {
  const survey = surveyOf(TIGHT, { replicas: 95, extraReplicas: 5, storedBytes: 950, reclaimableBytes: 40 });
  expect(clusterSpaceOf(survey, SIZES)).toEqual({
    current_bytes: 1_000,
    history_bytes: 200,
    extra_replica_bytes: 200,
    reclaimable_bytes: 160,
    repair_waits: false,
    shortfall_bytes: 30,
  });
});

test("blobs that were stored by hash need room too", () => {
  expect(
    shortfallWithout(["a"], surveyOf(TIGHT, { storedBytes: 900 }), {
      currentBytes: 0,
      historyBytes: 0,
      versionsCount: 0,
    }),
  ).toBe(300);
});

test("the shortfall is unknown while a node counts its replicas", () => {
  expect(clusterSpaceOf(surveyOf(TIGHT, { replicas: null }), SIZES).shortfall_bytes).toBeNull();
});

test("a biased sample of the scrub does not change the shortfall of objects", () => {
  expect(shortfallWithout(["a"], surveyOf(TIGHT, { storedBytes: 9_000 }), SIZES)).toBe(300);
});

test("the shortfall stays when the machine is lost", () => {
  const survey = surveyOf(TIGHT);
  const nodes = survey.nodes.map((node) => ({ ...node, isUp: node.uuid !== "a" }));
  expect(clusterSpaceOf({ ...survey, nodes }, SIZES).shortfall_bytes).toBe(300);
});

test("a large drive that is too full for rebalancing still has room for the replicas of a retired machine", () => {
  const gib = 2 ** 30;
  const writes = { volume: { totalBytes: 500 * gib, freeBytes: 40 * gib, keepFreeBytes: gib } };
  const antiEntropy = { status: () => ({ inventory: {}, reconcile: {}, scrub: {} }) };
  expect(ownSpace(stub({ writes, antiEntropy })).roomBytes).toBeGreaterThan(37 * gib);
});
