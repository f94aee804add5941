import { BlobSite } from "../support/sim/costs/blob-site.ts";
import {
  BLOB_BYTES,
  SENT_MAX_SHARE,
  SLOW_RATE,
  testFillingS3,
  testMonthAtRest,
  testNewDrive,
  testNewDriveWithSlowBlobs,
  testSecondSender,
} from "../support/sim/costs/cost-tests.ts";

Error.stackTraceLimit = 0;
jest.setTimeout(1_800_000);

/** Repair is over in a second or two. */
const FAST_RATE = "20MB";

describe("a node on S3", () => {
  testMonthAtRest({ slowsPolling: false });
  testFillingS3(FAST_RATE);
});

test("a node on S3 that joins as the fourth is filled as cheaply, and spare replicas elsewhere cost it nothing", async () => {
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
});

describe.each([1, 2, 3, 4, 5])("with seed %i, repair sends little more than the minimum", (seed) => {
  testNewDriveWithSlowBlobs(seed);

  describe.each([SLOW_RATE, FAST_RATE])("at %s/s", (rate) => {
    for (const nodes of [3, 8]) testNewDrive({ seed, rate, nodes, blobCount: 2_000 });

    test("when three nodes grow to eight", async () => {
      const site = new BlobSite({ seed, nodes: 8, variables: { CASK_REPAIR_RATE: rate } });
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

testSecondSender("is paused", "can't reach the new drive");
