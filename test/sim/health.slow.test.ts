import { assessHealth } from "../../src/api/status/health/health.ts";
import { reasonsToKeep } from "../../src/api/status/health/recovery.ts";
import { measureConclusively } from "../../src/api/status/snapshot.ts";
import type { WriteState } from "../../src/dht/replica/write-state.ts";
import { BlobSite } from "../support/sim/costs/blob-site.ts";
import { EVENTS } from "../support/sim/health/events.ts";
import { runHealth } from "../support/sim/health/run-health.ts";
import { completeOn } from "../support/sim/health/site.ts";

// `npm run campaign health` runs more.
test("what cask says about replicas and about stopping a machine is true in eight seeds", async () => {
  const happened: string[] = [];
  for (const seed of [1, 2, 3, 4, 5, 6, 41, 48]) {
    const { problem, events } = await runHealth(seed);
    expect({ seed, problem }).toEqual({ seed, problem: null });
    happened.push(...events.keys());
  }
  expect(EVENTS.filter((event) => !happened.includes(event))).toEqual([]);
}, 240_000);

test("the status names a drive whose test write outlasts its wait, but not one whose test ends", async () => {
  const site = new BlobSite({ seed: 1, nodes: 3, variables: {} });
  site.start(0, 1, 2);
  await site.store(1, 1_000);
  await site.cluster.pass(60_000);
  const { status, clock } = site.host(0).run!;
  const codesIfTestTakes = async (ms: number) => {
    const endMs = clock.nowMs() + ms;
    const isTesting = jest.spyOn(status.writes as WriteState, "isTestingDrive", "get");
    isTesting.mockImplementation(() => clock.nowMs() < endMs);
    const facts = await completeOn(site.cluster, "the status", measureConclusively(status));
    isTesting.mockRestore();
    return assessHealth(facts).notices.map(({ code }) => code);
  };
  expect(await codesIfTestTakes(3_000)).toEqual(["healthy"]);
  expect(await codesIfTestTakes(60_000)).toEqual(["drive_slow"]);
}, 60_000);

test("a drain that ended before the other nodes lost their replicas counts only once they have them again", async () => {
  const site = new BlobSite({ seed: 1, nodes: 3, variables: { CASK_REPLICATION: 2, CASK_TRIM_GRACE: 1 } });
  const { cluster } = site;
  const buckets = [site.putOnS3(1), site.putOnS3(2)];
  site.start(0, 1, 2);
  await site.store(60, 1_000);
  const { antiEntropy, status, clock } = site.host(0).run!;
  await completeOn(cluster, "the request", antiEntropy.drain.begin());
  await cluster.pass(60_000);
  expect(antiEntropy.drain.status().state).toBe("done");

  for (const bucket of buckets) bucket.deleteWhere((name) => name.includes("/blobs/"));
  const begunMs = clock.nowMs();
  const ask = async () => reasonsToKeep(["n0"], await measureConclusively(status, clock.nowMs() - begunMs));
  while ((await completeOn(cluster, "the question", ask())).length > 0)
    expect(clock.nowMs() - begunMs).toBeLessThan(120_000);
  const heldCount = site.storedBytes(0) / 1_000;
  expect(heldCount).toBeGreaterThan(0);
  for (const bucket of buckets) expect(bucket.blobCount).toBeGreaterThanOrEqual(heldCount);
}, 60_000);
