import { hash } from "node:crypto";
import { crc32 } from "node:zlib";
import type { StepResult } from "../../../core/async/worker.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import type { Logger } from "../../../core/log.ts";
import type { Random } from "../../../core/random.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import { isInternal } from "../object-version.ts";
import { COMPARE_METADATA } from "../protocol/messages.ts";
import { COMPARED_MAX_COUNT, type MetadataComparison, type ObjectLocation } from "../protocol/metadata-protocol.ts";
import type { VersionRecord } from "../protocol/replication-protocol.ts";
import { isIntactWireRow } from "../store/format/checksum.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import type { Replicator } from "./replicator.ts";

const ROWS_PER_PAGE = 200;

/** Keeps a long pass from slowing down requests. */
const PAUSE_MS = 50;

const RETRY_MS = 2_000;

/**
 * A peer may be down, busy, or just started. That is no failure of this worker, which operators would be alerted to.
 */
const ignoreUnavailable = ignoring("PEER_FAILED", "PEER_SLOW", "OVERLOADED");

const START: ObjectLocation = { bucket: "", name: "" };

export interface MetadataAntiEntropyOptions {
  readonly metastore: MetadataStore;
  readonly replicator: Pick<Replicator, "provides">;
  readonly view: () => ClusterView;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * Compares all metadata with that of peers, page by page, and repairs bit rot. It reads through the same index as
 * lookups do, so it also finds corruption there.
 */
export class MetadataAntiEntropy {
  private readonly options: MetadataAntiEntropyOptions;
  private after = START;
  private mustRestart = false;

  constructor(options: MetadataAntiEntropyOptions) {
    this.options = options;
  }

  /** Begins the pass again. Records sort before all objects, so a corrupt one is repaired first. */
  restart(): void {
    this.mustRestart = true;
  }

  /** Compares the next page of rows with a random peer, and repairs the local rows that turn out to be damaged. */
  async step(): Promise<StepResult> {
    const { metastore, replicator, view, random } = this.options;
    const hasCorruptRecords = metastore.records.corrupt.length > 0;
    if (this.mustRestart) {
      this.after = START;
      this.mustRestart = false;
    }
    const { nodes, self } = view();
    const others = nodes.filter(({ uuid, live, peer }) => uuid !== self && live && peer.member);
    const peer = others[Math.floor(random.next() * others.length)]?.peer;
    if (!replicator.provides("barrierReads") || !peer?.member) return { afterMs: RETRY_MS };
    metastore.records.assertNoneLost();

    const page = await this.page(this.after, ROWS_PER_PAGE);
    await this.reviveBlobs(page);
    const last = page.length === ROWS_PER_PAGE ? (page.at(-1) as VersionRecord) : null;
    const until = last && { bucket: last.bucket, name: last.name };
    // Digests can match although a record is corrupt: the page is read through an index, which has its own copy of
    // some columns. An empty digest never matches, so it makes the peer send its rows.
    const needsPeerRows = hasCorruptRecords && isInternal(this.after);
    const digest = needsPeerRows ? "" : digestOf(page);
    const compared = { after: this.after, until, digest };
    // The peer's rows, or null if the digests match, or undefined if the peer is unavailable.
    const theirs = await peer.member.ask(COMPARE_METADATA, compared).catch(ignoreUnavailable);
    if (theirs === undefined) return { afterMs: RETRY_MS }; // the next step picks a peer again
    if (theirs) await this.repair(theirs);

    // If the peer's copy of a row is corrupt, it can't repair ours, and one of the two nodes may have copied the row
    // from the other. So ask the remaining peers. A slow one fails the step, so that this page is compared again
    // instead of waiting for the next pass.
    const peerRows = theirs ?? page;
    if (!peerRows.every(isIntactWireRow)) {
      for (const other of others.filter((node) => node.peer !== peer)) {
        const third = await other.peer.member?.ask(COMPARE_METADATA, compared).catch(ignoring("PEER_FAILED"));
        if (third) await this.repair(third);
      }
    }

    // An answer of the maximum length may be truncated, so continue after its last row. After the last page, start
    // over.
    const comparedUntil = theirs?.length === COMPARED_MAX_COUNT ? theirs.at(-1) : until;
    this.after = comparedUntil ?? START;
    return this.after === START ? "idle" : { afterMs: PAUSE_MS };
  }

  /** Returns this node's rows in a peer's range, or null if their digests match. */
  async answer({ after, until, digest }: MetadataComparison): Promise<readonly VersionRecord[] | null> {
    const { replicator } = this.options;
    if (!replicator.provides("barrierReads"))
      throw new CaskError("DONT_KNOW", "the metadata of this node is not complete");
    const own = await this.page(after, COMPARED_MAX_COUNT, until);
    return digestOf(own) === digest ? null : own;
  }

  private async page(
    after: ObjectLocation,
    limit: number,
    until: ObjectLocation | null = null,
  ): Promise<VersionRecord[]> {
    const { metastore } = this.options;
    const page: VersionRecord[] = [];
    const pacer = metastore.pacer();
    let location = after;
    for (;;) {
      const { versions, pausedAfter } = metastore.table.page(location, limit - page.length, until, pacer.mustPause);
      page.push(...versions);
      if (!pausedAfter) return page;
      location = pausedAfter;
      await pacer.pause();
    }
  }

  /** The merge does this when a row arrives. This finds the others, such as rows that an older release has stored. */
  private async reviveBlobs(page: readonly VersionRecord[]): Promise<void> {
    const { metastore } = this.options;
    const revived = page.filter((row) => metastore.table.hasCollectedBlobs(row));
    await Promise.all(revived.map(({ id }) => metastore.write("reviveBlobs", id)));
  }

  /** Replaces corrupt and missing rows. Rows beyond this node's version vector are merely not replicated yet. */
  private async repair(theirs: readonly VersionRecord[]): Promise<void> {
    const { metastore, log } = this.options;
    const versionVector = metastore.table.expanded(metastore.table.versionVector());
    const expected = theirs.filter(({ series, number }) => number <= (versionVector[series] ?? 0));
    const damaged = expected.filter((version) => metastore.table.isDamaged(version));
    if (damaged.length === 0) return;
    const names = damaged.slice(0, 3).map(({ bucket, name }) => `${bucket}/${name}`);
    log.error(
      { names },
      `${damaged.length} entries of the metadata database are damaged on disk, and are being restored`,
    );
    await metastore.write("restoreDamaged", damaged);
  }
}

function digestOf(versions: readonly VersionRecord[]): string {
  const lines = versions.map(
    ({ id, bucket, name, expiresMs, sizeBytes, details }) =>
      `${bucket}/${name} ${id} ${expiresMs} ${sizeBytes} ${crc32(details)}`,
  );
  return hash("sha1", lines.join("\n"));
}
