import { DAY_MS } from "../../../../src/core/limits.ts";
import { HELP_AFTER_MS } from "../../../../src/dht/repair/senders.ts";
import { BlobSite } from "./blob-site.ts";

const HOUR_MS = 3_600_000;
export const BLOB_BYTES = 2_000;
const SPOT_CHECKS_PER_DAY = 288;
export const SENT_MAX_SHARE = 1.15;

/** Repair takes so long that the nodes help each other. */
export const SLOW_RATE = "20KB";

/** `slowsPolling` saves nearly all steps of the month, which belong to workers that poll every few seconds. */
export function testMonthAtRest({ slowsPolling }: { readonly slowsPolling: boolean }): void {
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

    if (slowsPolling) for (const worker of node.parts.workers) worker.leastWaitMs = HOUR_MS / 2;
    bucket.resetCounts();
    await site.cluster.time.runUntil(31 * DAY_MS);
    expect(bucket.downloadedBlobBytes).toBe(300 * BLOB_BYTES);
    expect(bucket.countRequests("lease")).toBeLessThanOrEqual(31 * 5_760);
    expect(bucket.countRequests("others")).toBeLessThanOrEqual(300 + 31 * (2 + SPOT_CHECKS_PER_DAY));
  });
}

export function testFillingS3(rate: string): void {
  test(`is filled at ${rate}/s with five requests for each replica, and then rests`, async () => {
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
}

interface NewDrive {
  readonly seed: number;
  readonly rate: string;
  readonly nodes: number;
  readonly blobCount: number;
}

export function testNewDrive({ seed, rate, nodes, blobCount }: NewDrive): void {
  test(`to a new drive among ${nodes}`, async () => {
    const site = new BlobSite({ seed, nodes, variables: { CASK_REPAIR_RATE: rate } });
    site.start(...Array(nodes).keys());
    await site.store(blobCount, BLOB_BYTES);
    const lostBytes = site.storedBytes(2);
    const sentBytes = await site.countSentBytes(() => site.replaceDrive(2));
    expect(site.storedBytes(2)).toBe(lostBytes);
    expect(sentBytes / lostBytes).toBeLessThanOrEqual(SENT_MAX_SHARE);
  });
}

export function testNewDriveWithSlowBlobs(seed: number): void {
  test("to a new drive among three, with a few blobs that each take seconds", async () => {
    const site = new BlobSite({ seed, nodes: 3, variables: { CASK_REPAIR_RATE: "40KB" } });
    site.cluster.network.replicaMs = () => 100;
    site.start(0, 1, 2);
    await site.store(16, 100_000);
    const sentBytes = await site.countSentBytes(() => site.replaceDrive(2));
    expect(sentBytes / site.storedBytes(2)).toBeLessThanOrEqual(SENT_MAX_SHARE);
  });
}

export function testSecondSender(...faults: ("is killed" | "is paused" | "can't reach the new drive")[]): void {
  test.each(faults)("a second sender steps in soon if the first %s", async (fault) => {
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
  });
}
