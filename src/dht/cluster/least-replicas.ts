/**
 * Why a 404 is certain. If every acknowledged blob has at least N replicas, and fewer than N members have not answered
 * "absent", then no upload of the blob was acknowledged. This file keeps that N for the blobs of one node, and a view
 * takes the lowest N of all members.
 *
 * An N that is too low only turns a 404 into a 503. One that is too high denies a blob that exists. So N falls at once
 * for every reason to doubt it, and rises only after repair has proved it:
 *
 * - It is at most the write quorum of this node and of each member, which may have sent blobs here.
 * - A removed member may have held one replica of each blob.
 * - After a complete comparison, each blob of this node is on all of its owners.
 *
 * N is saved with the members, and must be on disk before the first upload that it covers.
 */

import type { KnownCluster } from "./known-members.ts";

export interface Start {
  readonly uuid: string;
  readonly known: KnownCluster;
  /** The data folder was created by this process, so no blob was acknowledged with it before. */
  readonly isNew: boolean;
  readonly writeQuorum: number;
}

export class LeastReplicas {
  private least: number;

  constructor({ uuid, known, isNew, writeQuorum }: Start) {
    const others = known.members.filter((member) => member.uuid !== uuid);
    // Older versions did not record it. Their nodes acknowledged an upload when all had all replicas.
    const acknowledged = others.length > 0 ? Math.min(...others.map((member) => member.leastReplicas)) : 1;
    const recorded = known.leastReplicas ?? (isNew ? writeQuorum : acknowledged);
    // The data folder may have belonged to another node, which knew this one and its uploads.
    const former = known.members.find((member) => member.uuid === uuid);
    this.least = Math.min(recorded, writeQuorum, former?.leastReplicas ?? recorded);
  }

  get count(): number {
    return this.least;
  }

  /** This node may hold blobs that were acknowledged with this quorum. */
  noteQuorum(writeQuorum: number): void {
    this.least = Math.min(this.least, writeQuorum);
  }

  noteRemoval(): void {
    this.least = Math.max(1, this.least - 1);
  }

  /**
   * Repair has completed the uploads that were acknowledged with fewer replicas. New ones can still have as few as any
   * of the `writeQuorums`. Returns whether the count has risen.
   */
  noteFullyReplicated(ownerCount: number, writeQuorums: readonly number[]): boolean {
    const proven = Math.min(ownerCount, ...writeQuorums);
    if (proven <= this.least) return false;
    this.least = proven;
    return true;
  }
}
