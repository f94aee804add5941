import { takeConclusiveSnapshot } from "../../src/api/status/snapshot.ts";
import { DAY_MS } from "../../src/core/limits.ts";
import { HELP_AFTER_MS } from "../../src/dht/repair/senders.ts";
import { firstOrAll, IS_LONG_RUN, nightly } from "../support/long-run.ts";
import { BlobSite } from "../support/sim/costs/blob-site.ts";
import { completeOn } from "../support/sim/health/site.ts";
import { waitForRecovery } from "../support/sim/health/wholesale.ts";

Error.stackTraceLimit = 0;
jest.setTimeout(1_800_000);

const HOUR_MS = 3_600_000;
const BLOB_BYTES = 2_000;
const SPOT_CHECKS_PER_DAY = 288;
const SENT_MAX_SHARE = 1.15;

/** At the first rate, repair takes so long that the nodes help each other. At the second, it is over in a second or two. */
const RATES = firstOrAll(1, ["20KB", "20MB"]);

describe("a node on S3", () => {
  test("at rest for a month reads its bytes once, and sends little more than its lease needs", async () => {
    const site = new BlobSite({ seed: 1, nodes: 1 });
    const bucket = site.putOnS3(0);
    site.start(0);
    await site.store(300, BLOB_BYTES);

    // A start begins no pass. It only samples 200 replicas for lost metadata.
    bucket.resetCounts();
    site.cluster.kill(site.host(0), "a restart", 0);
    await site.cluster.pass(HOUR_MS);
    expect(bucket.downloadedBlobBytes).toBe(200 * BLOB_BYTES);
    const node = site.host(0).run!;
    expect(node.antiEntropy.status().scrub.storedBytes).toBe(300 * BLOB_BYTES);

    // Nearly all steps of a month belong to workers that poll every few seconds. The hour above had them at their own pace.
    if (!IS_LONG_RUN) for (const worker of node.parts.workers) worker.leastWaitMs = HOUR_MS / 2;
    bucket.resetCounts();
    await site.cluster.time.runUntil(31 * DAY_MS);
    expect(bucket.downloadedBlobBytes).toBe(300 * BLOB_BYTES);
    expect(bucket.countRequests("lease")).toBeLessThanOrEqual(31 * 5_760);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(300 + 31 * (2 + SPOT_CHECKS_PER_DAY));
  });

  test.each(RATES)("is filled at %s/s with five requests for each replica, and then rests", async (rate) => {
    const site = new BlobSite({ seed: 1, nodes: 3, variables: { CASK_REPAIR_RATE: rate } });
    site.start(0, 1);
    await site.store(600, BLOB_BYTES);
    const bucket = site.putOnS3(2);
    site.start(2);
    await site.comeToRest();
    expect(bucket.blobCount).toBe(600);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(5 * 600);

    bucket.resetCounts();
    await site.cluster.pass(HOUR_MS);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(SPOT_CHECKS_PER_DAY / 24);
  });

  test("lists its bucket once for a wait and never for a status, and is refilled with one more request for each replica", async () => {
    const site = new BlobSite({ seed: 1, nodes: 3 });
    const bucket = site.putOnS3(2);
    site.start(0, 1, 2);
    await site.store(300, BLOB_BYTES);
    const asked = site.host(0).run!;
    await completeOn(site.cluster, "the status", takeConclusiveSnapshot(asked.status));
    bucket.resetCounts();
    await completeOn(site.cluster, "the status", takeConclusiveSnapshot(asked.status));
    expect(bucket.requests.get("ListObjectsV2")).toBeUndefined();
    await waitForRecovery(site.cluster, asked);
    expect(bucket.requests.get("ListObjectsV2")).toBe(1);

    // The next renewal of the lease reveals it.
    bucket.resetCounts();
    bucket.deleteWhere(() => true);
    await site.cluster.pass(35_000);
    expect(site.host(2).run!.antiEntropy.status().vanished?.count).toBe(300);
    await site.cluster.pass(120_000);
    expect(bucket.blobCount).toBe(300);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(6 * 300);
  });
});

nightly(test)(
  "a node on S3 that joins as the fourth is filled as cheaply, and spare replicas elsewhere cost it nothing",
  async () => {
    const site = new BlobSite({ seed: 1, nodes: 4, variables: { CASK_REPAIR_RATE: "20KB" } });
    site.start(0, 1, 2);
    await site.store(400, BLOB_BYTES);
    const bucket = site.putOnS3(3);
    site.start(3);
    await site.comeToRest();
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(5 * bucket.blobCount);

    // An upload changes the digests, so the former owners compare their spare replicas again.
    const formerCount = bucket.blobCount;
    bucket.resetCounts();
    await site.store(50, BLOB_BYTES);
    await site.cluster.pass(120_000);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(3 * (bucket.blobCount - formerCount) + 1);
  },
);

describe.each(RATES)("repair at %s/s sends little more than the minimum", (rate) => {
  const variables = { CASK_REPAIR_RATE: rate };
  const ALL = [0, 1, 2, 3, 4, 5, 6, 7];

  describe.each(firstOrAll(1, [1, 2, 3, 4, 5]))("with seed %i", (seed) => {
    test.each(firstOrAll(1, [3, 8]))("to a new drive among %i", async (nodes) => {
      const site = new BlobSite({ seed, nodes, variables });
      site.start(...ALL.slice(0, nodes));
      await site.store(IS_LONG_RUN ? 2_000 : 800, BLOB_BYTES);
      const lostBytes = site.storedBytes(2);
      const sentBytes = await site.countSentBytes(() => site.replaceDrive(2));
      expect(site.storedBytes(2)).toBe(lostBytes);
      expect(sentBytes / lostBytes).toBeLessThanOrEqual(SENT_MAX_SHARE);
    });

    test("to a new drive among three, with a few blobs that each take seconds", async () => {
      const site = new BlobSite({ seed, nodes: 3, variables: { CASK_REPAIR_RATE: "40KB" } });
      site.cluster.network.replicaMs = () => 100;
      site.start(0, 1, 2);
      await site.store(16, 100_000);
      const sentBytes = await site.countSentBytes(() => site.replaceDrive(2));
      expect(sentBytes / site.storedBytes(2)).toBeLessThanOrEqual(SENT_MAX_SHARE);
    });

    nightly(test)("when three nodes grow to eight", async () => {
      const site = new BlobSite({ seed, nodes: 8, variables });
      site.start(0, 1, 2);
      await site.store(600, BLOB_BYTES);
      const sentBytes = await site.countSentBytes(() => site.start(3, 4, 5, 6, 7));
      const view = site.host(0).run!.cluster.view();
      const owners = [...site.cluster.oracle.blobs.keys()].flatMap((key) => view.order(key).slice(0, 3));
      const leastBytes = owners.filter(({ uuid }) => uuid > "n2").length * BLOB_BYTES;
      expect(site.storedBytes(3, 4, 5, 6, 7)).toBeGreaterThanOrEqual(leastBytes);
      expect(sentBytes / leastBytes).toBeLessThanOrEqual(SENT_MAX_SHARE);
    });
  });
});

test.each(firstOrAll(1, ["is killed", "is paused", "can't reach the new drive"]))(
  "a second sender steps in soon if the first %s",
  async (fault) => {
    const site = new BlobSite({ seed: 1, nodes: 3 });
    site.start(0, 1, 2);
    await site.store(200, BLOB_BYTES);
    site.replaceDrive(2);
    const first = site.host(0);
    if (fault === "is paused") first.run!.worker("repair").pause();
    else if (fault === "is killed") site.cluster.kill(first, "for good", Number.POSITIVE_INFINITY);
    else site.cluster.network.block(first.url, site.host(2).url);
    await site.cluster.pass(10_000 + HELP_AFTER_MS + 15_000);
    expect(site.storedBytes(2)).toBe(200 * BLOB_BYTES);
  },
);
