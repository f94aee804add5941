import { createHash } from "node:crypto";
import type { NodeRun, SimSettings } from "../node-run.ts";
import { isGood } from "../oracle.ts";
import { type Host, SimCluster } from "../sim-cluster.ts";
import { SimDisk } from "../sim-disk.ts";
import { SimBucket } from "./bucket.ts";

/** The simulator usually hurries these, which would change what a cluster costs. */
const AT_DEFAULT = ["CASK_AAE_INTERVAL", "CASK_RECONCILE_INTERVAL", "CASK_HEARTBEAT_INTERVAL", "CASK_VNODES"];

const UPLOADS_AT_ONCE_COUNT = 50;

export interface BlobSiteOptions {
  readonly seed: number;
  /** All nodes that will ever run. */
  readonly nodes: number;
  readonly variables?: SimSettings["variables"];
}

/** A cluster without faults that has only blobs and the default settings, and counts what its nodes send. */
export class BlobSite {
  readonly cluster: SimCluster;

  constructor({ seed, nodes, variables }: BlobSiteOptions) {
    const settings: SimSettings = {
      replication: 3,
      maxReplication: undefined,
      writeQuorum: Math.min(2, nodes),
      repairGraceMs: 600_000,
      trimGraceMs: 300_000,
      writeable: true,
      filesKeepMs: 2_000,
      usesTable: false,
      segments: { segmentBlobMaxBytes: 65_536 },
      variables: { ...Object.fromEntries(AT_DEFAULT.map((name) => [name, ""])), ...variables },
    };
    this.cluster = new SimCluster({ seed, nodes, settings });
    for (const host of this.cluster.hosts) {
      host.retired = true; // so that nobody waits for it as a neighbor
      host.wallOffsetMs = 0;
    }
  }

  host(index: number): Host {
    return this.cluster.hosts[index] as Host;
  }

  /** Must be called before the node starts. */
  putOnS3(index: number): SimBucket {
    const bucket = new SimBucket();
    const host = this.host(index);
    const variables = { ...host.settings.variables, CASK_BACKEND: "s3", CASK_S3_BUCKET: bucket.name };
    host.settings = { ...host.settings, variables: { ...variables, CASK_STATE_DIR: "/disk" } };
    return bucket;
  }

  start(...indexes: number[]): void {
    for (const index of indexes) Object.assign(this.host(index), { retired: false, startAtMs: 0 });
  }

  replaceDrive(index: number): void {
    const host = this.host(index);
    this.cluster.kill(host, "its drive is replaced", 10_000);
    host.disk = new SimDisk({ totalBytes: 2 ** 30 });
  }

  async store(count: number, sizeBytes: number): Promise<void> {
    const { cluster } = this;
    await cluster.pass(20_000);
    for (let first = 0; first < count; first += UPLOADS_AT_ONCE_COUNT) {
      const uploads = Array.from({ length: Math.min(UPLOADS_AT_ONCE_COUNT, count - first) }, (_, i) => {
        const pattern = createHash("sha1").update(`${cluster.oracle.blobs.size} ${i}`).digest();
        return cluster.upload(cluster.running()[0] as NodeRun, Buffer.alloc(sizeBytes, pattern));
      });
      await cluster.pass(500);
      await Promise.all(uploads);
    }
    await this.comeToRest();
  }

  /** Waits until every node has found twice in a row that no replica is missing. */
  async comeToRest(): Promise<void> {
    const isAtRest = ({ antiEntropy }: NodeRun) => {
      const { reconcile, repair } = antiEntropy.status();
      return reconcile.caughtUp && reconcile.missingCopies === 0 && repair.waiting === 0;
    };
    const deadlineMs = this.cluster.time.nowMs + 3_600_000;
    for (let calmCount = 0; calmCount < 2;) {
      if (this.cluster.time.nowMs > deadlineMs) throw new Error("the cluster does not come to rest");
      await this.cluster.pass(20_000);
      calmCount = this.cluster.running().every(isAtRest) ? calmCount + 1 : 0;
    }
  }

  /** The bytes of the good replicas on the drives of these nodes. */
  storedBytes(...indexes: number[]): number {
    const blobs = [...this.cluster.oracle.blobs.values()];
    const replicas = indexes.flatMap((index) => blobs.filter((blob) => isGood(this.host(index).disk, blob)));
    return replicas.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  /** Runs `change`, and returns the bytes that nodes have sent each other until the cluster is at rest again. */
  async countSentBytes(change: () => void | Promise<void>): Promise<number> {
    let sentBytes = 0;
    this.cluster.network.onReplica = (key) => {
      sentBytes += this.cluster.oracle.blobs.get(key)?.bytes.length ?? 0;
    };
    await change();
    await this.comeToRest();
    return sentBytes;
  }
}
