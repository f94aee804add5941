import { keyOfBytes } from "../../../../src/core/key.ts";
import type { KnownBlob } from "../oracle.ts";
import type { SimCluster } from "../sim-cluster.ts";
import type { RepeatingClients } from "./repeats.ts";

/**
 * An operator deletes a blob by its hash, allows it again, and a client stores it again. From then
 * on no node may delete its replica, also if its list of names is older.
 */
export class Bans {
  private readonly cluster: SimCluster;
  private readonly sdk: RepeatingClients;
  private blob: KnownBlob | undefined;
  private isDeleted = false;
  private made = 0;

  constructor(cluster: SimCluster, sdk: RepeatingClients) {
    this.cluster = cluster;
    this.sdk = sdk;
  }

  /** Stores a blob and deletes it. Called when all nodes are in order. */
  async delete(): Promise<void> {
    const { cluster, sdk } = this;
    const run = sdk.anyNode();
    if (!run) return;
    const bytes = Buffer.from(`blob to delete ${this.made++}`);
    const key = keyOfBytes(bytes);
    await cluster.upload(run, bytes);
    this.blob = cluster.oracle.blobs.get(key) as KnownBlob;
    this.blob.acknowledged = 0;
    cluster.removable.add(key);
    const reply = await sdk.request(run, { what: "blob delete", send: (to) => to.objects.bans.add(key) });
    this.isDeleted = reply.kind === "done";
  }

  /** Allows the blob and stores it again. */
  async restore(): Promise<void> {
    const { cluster, sdk, blob } = this;
    const run = sdk.anyNode();
    if (!run || !blob || !this.isDeleted) return;
    this.isDeleted = false;
    const reply = await sdk.request(run, { what: "blob allow", send: (to) => to.objects.bans.allow(blob.key) });
    if (reply.kind !== "done") return;
    await cluster.upload(run, blob.bytes);
    if (blob.acknowledged > 0) cluster.removable.delete(blob.key);
  }
}
