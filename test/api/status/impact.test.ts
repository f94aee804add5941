import { reasonsToWait } from "../../../src/api/status/health/recovery.ts";
import { impactOf } from "../../../src/api/status/impact.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { changed, surveyOf } from "../../support/fakes/surveys.ts";

const THREE = surveyOf("aabbcc", { writeQuorum: 2, needsMajority: true, learners: ["5"] });
const ALL = "012345";

test.each([
  ["nothing is wrong", THREE, { isHarmless: true }],
  ["a voter's drive fails", changed(THREE, "2", { isFailing: true }), { uploads: false, lists: true }],
  ["a voter's drive is only full", changed(THREE, "2", { acceptsBlobs: false }), { isHarmless: true }],
  ["a voter lacks metadata", changed(THREE, "2", { hasMetadata: false }), { lists: false, mayLoseData: true }],
  ["the voters change", { ...THREE, areVotersChanging: true }, { uploads: true, isHarmless: false }],
  [
    "replicas have not moved",
    changed(THREE, ALL, { spread: 1, isCaughtUp: false }),
    { blobs: "lost", downloads: false },
  ],
  [
    "the spread is unknown",
    changed(THREE, "0", { spread: undefined, isCaughtUp: false }),
    { blobs: "unknown", isHarmless: false },
  ],
  [
    "it has just died",
    surveyOf("AAbbcc", { writeQuorum: 2, needsMajority: true, learners: ["5"] }),
    { isHarmless: true },
  ],
])("judges the loss of a machine when %s", (_, cluster, expected) => {
  expect(impactOf(cluster, ["0", "1"])).toMatchObject(expected);
});

test.each([
  ["one machine", surveyOf("aaa", { writeQuorum: 2 }), 0],
  ["two machines", surveyOf("aabb", { writeQuorum: 2, needsMajority: true }), 0],
  ["a quorum of all", surveyOf("abc", { writeQuorum: 3 }), 0],
  ["a spare read-only node", changed(surveyOf("abcd", { writeQuorum: 2 }), "0", { acceptsBlobs: false }), 0],
  ["a needed read-only node", changed(surveyOf("abc", { writeQuorum: 2 }), "0", { acceptsBlobs: false }), 1],
  ["changing voters", { ...THREE, areVotersChanging: true }, 1],
])("waits only for what can improve: %s", (_, cluster, count) => {
  expect(reasonsToWait(cluster, cluster.machines)).toHaveLength(count);
});

test("two drives may hold the only replicas of a blob whose repair waits for space", () => {
  const cluster = changed(surveyOf("abcde", { writeQuorum: 2 }), ALL, { spread: 2 });
  expect(impactOf(changed(cluster, "0", { waitsForSpace: true }), ["0", "1"]).blobs).toBe("lost");
});

test("in random clusters, safe means that every possible set of holders keeps a node", () => {
  const random = new SeededRandom(69);
  const below = (count: number) => Math.floor(random.next() * count);
  const subsetsOf = <T>(items: readonly T[]) =>
    Array.from({ length: 2 ** items.length }, (_, bits) => items.filter((_, i) => bits & (1 << i)));
  let safeCount = 0;
  for (let run = 0; run < 1_000; run++) {
    const zones = Array.from({ length: 3 + below(4) }, () => "abcd"[below(4)]).join("");
    const spread = Math.min(1 + below(3), new Set(zones).size);
    const isCaughtUp = below(2) === 0;
    const atRest = changed(surveyOf(zones, { writeQuorum: 1 + below(3), needsMajority: below(2) === 0 }), ALL, {
      spread,
      isCaughtUp,
    });
    const cluster = changed(atRest, String(below(10)), { isRebuilding: true, hasMetadata: false });
    const without = [0, 1, 2].slice(below(3)).map(() => String(below(zones.length)));
    const impact = impactOf(cluster, without);
    const worse = impactOf(cluster, [...without, String(below(zones.length))]);
    if (worse.isHarmless) expect(impact.isHarmless).toBe(true);
    if (impact.mayLoseData) continue;
    safeCount++;
    const gone = cluster.nodes.filter(({ uuid, isRebuilding }) => isRebuilding || without.includes(uuid));
    const soleHolders = subsetsOf(gone).filter((holders) => {
      const zonesCount = new Set(holders.map(({ zone }) => zone)).size;
      const isOld = holders.length >= (isCaughtUp ? 3 : cluster.leastReplicas) && zonesCount >= spread;
      const isNew = !isCaughtUp && holders.length >= cluster.writeQuorum && zonesCount > Number(cluster.needsMajority);
      return isOld || isNew || holders.length >= cluster.leastQuorum;
    });
    expect({ run, soleHolders }).toEqual({ run, soleHolders: [] });
  }
  expect(safeCount).toBeGreaterThan(200);
});
