import { takeConclusiveSnapshot } from "../../src/api/status/snapshot.ts";
import { BlobSite } from "../support/sim/costs/blob-site.ts";
import {
  BLOB_BYTES,
  SLOW_RATE,
  testFillingS3,
  testMonthAtRest,
  testNewDrive,
  testNewDriveWithSlowBlobs,
  testSecondSender,
} from "../support/sim/costs/cost-tests.ts";
import { completeOn } from "../support/sim/health/site.ts";
import { waitForRecovery } from "../support/sim/health/wholesale.ts";

Error.stackTraceLimit = 0;
jest.setTimeout(1_800_000);

describe("a node on S3", () => {
  testMonthAtRest({ slowsPolling: true });

  testFillingS3(SLOW_RATE);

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

describe("repair sends little more than the minimum", () => {
  testNewDrive({ seed: 1, rate: SLOW_RATE, nodes: 3, blobCount: 800 });
  testNewDriveWithSlowBlobs(1);
});

testSecondSender("is killed");
