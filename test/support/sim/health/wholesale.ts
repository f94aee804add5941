import { assessHealth } from "../../../../src/api/status/health/health.ts";
import { takeConclusiveSnapshot, takeSnapshot } from "../../../../src/api/status/snapshot.ts";
import { BlobSite } from "../costs/blob-site.ts";
import type { SimBucket } from "../costs/bucket.ts";
import type { NodeRun } from "../node-run.ts";
import { isGood, type KnownBlob } from "../oracle.ts";
import type { Host, SimCluster } from "../sim-cluster.ts";
import { copyOn, SEGMENT_HEADER_BYTES, SEGMENTS, segmentsOn } from "../sim-copies.ts";
import type { SimFile } from "../sim-file.ts";
import type { Event } from "./events.ts";
import { completeOn, Violation } from "./site.ts";

const BLOB_COUNT = 120;
const BLOB_BYTES = 1_000;
const SEGMENT_BYTES = 8_192;

/** Long enough for a spot check, a pass and the repair. */
const NOTICED_ON_DISK_MS = 180_000;
const NOTICED_ON_S3_MS = 480_000;

const LOSS_CODES = ["quarantined", "replicas_vanished"];

const FAULTS = [
  "bucket emptied",
  "bucket partly expired",
  "segments truncated",
  "segments zeroed",
  "segments deleted",
] as const satisfies readonly Event[];

/** The first node has the storage that fails. */
const HURT = 0;

/**
 * A cluster with two replicas and the default settings, whose scrubs rest. The storage of one node loses or damages much at once,
 * twice. The first time, nobody asks, and the node must find out by itself. The second time, an operator runs `cask wait`, and wipes
 * another drive on its word.
 */
export class Wholesale {
  readonly cluster: SimCluster;
  private readonly site: BlobSite;
  private readonly fault: (typeof FAULTS)[number];
  private readonly bucket: SimBucket | null;
  private readonly random: { next(): number };

  constructor(seed: number) {
    this.fault = FAULTS[seed % FAULTS.length] as (typeof FAULTS)[number];
    this.site = new BlobSite({ seed, nodes: 2 + (seed % 2), variables: { CASK_REPLICATION: 2 } });
    this.cluster = this.site.cluster;
    this.random = this.cluster.stream("wholesale");
    for (const host of this.cluster.hosts) {
      host.settings = { ...host.settings, segments: { ...host.settings.segments, maxSegmentBytes: SEGMENT_BYTES } };
      host.wallOffsetMs = this.pick([-20_000, 0, 20_000]);
    }
    this.bucket = this.fault.startsWith("bucket") ? this.site.putOnS3(HURT) : null;
  }

  /** Throws a `Violation`. */
  async run(): Promise<void> {
    const { site, cluster } = this;
    site.start(...cluster.hosts.keys());
    await site.store(BLOB_COUNT, BLOB_BYTES);
    await this.withoutQuestion();
    await this.withQuestion();
  }

  private async withoutQuestion(): Promise<void> {
    const { cluster, fault } = this;
    this.damage("all");
    await cluster.pass(this.bucket ? NOTICED_ON_S3_MS : NOTICED_ON_DISK_MS);
    const shortCount = this.blobs.filter((blob) => this.holdersOf(blob).length < 2).length;
    if (shortCount > 0) throw new Violation(`${fault}: the node rests on, and ${shortCount} blobs lack a replica`);
    const { notices } = assessHealth(await completeOn(cluster, "the status", takeSnapshot(this.anyNode().status)));
    // The records of a deleted segment are still readable if it is open, and nothing is lost then.
    const isReported = notices.some(({ code }) => LOSS_CODES.includes(code)) || fault === "segments deleted";
    if (!isReported) throw new Violation(`${fault}: the replicas were replaced in silence`);
    cluster.count("wholesale damage repaired without a question");
  }

  private async withQuestion(): Promise<void> {
    const { site, cluster, fault } = this;
    // An earlier go-ahead must not answer the next question.
    await this.wait();
    this.damage(fault === "bucket emptied" ? "all" : this.pick(["all", "some"]));
    await cluster.pass(this.pick([0, 0, 2_000, 45_000]));
    const surviving = this.blobs.filter((blob) => this.holdersOf(blob).length > 0);
    await this.wait();

    const wiped = this.pick([...cluster.hosts.keys()].filter((index) => index !== HURT));
    site.replaceDrive(wiped);
    const lostCount = surviving.filter((blob) => this.holdersOf(blob).length === 0).length;
    if (lostCount > 0)
      throw new Violation(`${fault}: cask wait let n${wiped} be wiped, and ${lostCount} blobs are lost`);
    cluster.count("drive wiped after wholesale damage");

    await cluster.pass(15_000);
    await this.wait();
    const reads = Promise.all(surviving.map(({ key }) => cluster.download(this.anyNode(), key)));
    const failedCount = (await completeOn(cluster, "the downloads", reads)).filter((hasArrived) => !hasArrived).length;
    if (failedCount > 0) throw new Violation(`${fault}: ${failedCount} blobs can't be read after the rebuild`);
  }

  private damage(extent: "all" | "some"): void {
    const { cluster, bucket, fault } = this;
    const { run, disk } = this.site.host(HURT);
    if (!run?.antiEntropy.status().scrub.nextPassSeconds) throw new Violation(`${fault}: the scrub does not rest`);
    cluster.say(`== ${fault}: ${extent}`);
    cluster.count(fault);
    if (bucket) {
      const share = extent === "all" ? 1 : 0.1;
      // A lifecycle rule spares the lease, which is always new.
      bucket.deleteWhere(
        (name) => fault === "bucket emptied" || (name.includes("/blobs/") && this.random.next() < share),
      );
      return;
    }
    // An audit reads the header of a segment. Zeros that spare it show only in a sample, so they must be widespread.
    const spared = extent === "all" ? this.pick(["nothing", "its header", "all headers"]) : "nothing";
    if (fault === "segments zeroed" && spared === "all headers") {
      const copies = this.blobs.flatMap((blob) => copyOn(disk, blob) ?? []);
      for (const { file, begin, sizeBytes } of copies) file.damage(begin, Buffer.alloc(sizeBytes));
      return;
    }
    const segments = segmentsOn(disk);
    for (const [name, file] of extent === "all" ? segments : [this.pick(segments)]) {
      if (fault === "segments deleted") disk.remove(`${SEGMENTS}/${name}`);
      else if (fault === "segments zeroed") zero(file, spared === "nothing" ? 0 : SEGMENT_HEADER_BYTES);
      else disk.rot(`${SEGMENTS}/${name}`, (bytes) => bytes.subarray(0, this.pick([0, SEGMENT_HEADER_BYTES, 2_000])));
    }
  }

  private wait(): Promise<void> {
    return waitForRecovery(this.cluster, this.anyNode());
  }

  private get blobs(): KnownBlob[] {
    return [...this.cluster.oracle.blobs.values()];
  }

  private holdersOf(blob: KnownBlob): Host[] {
    const { bucket, cluster } = this;
    return cluster.hosts.filter(({ disk }, index) =>
      bucket && index === HURT ? bucket.holds(blob) : isGood(disk, blob),
    );
  }

  private anyNode(): NodeRun {
    return this.pick(this.cluster.running());
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}

/** As `cask wait`. */
export function waitForRecovery(cluster: SimCluster, { status, clock }: NodeRun): Promise<void> {
  const begunMs = clock.nowMs();
  const poll = async () => {
    for (;;) {
      const { recovering } = assessHealth(await takeConclusiveSnapshot(status, clock.nowMs() - begunMs));
      cluster.say(`cask wait: ${recovering.join("; ")}`);
      if (recovering.length === 0) return;
      await clock.sleep(1_000);
    }
  };
  return completeOn(cluster, "cask wait", poll());
}

function zero(file: SimFile, sparedBytes: number): void {
  file.damage(sparedBytes, Buffer.alloc(file.size - sparedBytes));
}
