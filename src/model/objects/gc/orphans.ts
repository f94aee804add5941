import type { RateLimit } from "../../../core/async/rate-limit.ts";
import { Pacer } from "../../../core/async/steps.ts";
import type { StepResult } from "../../../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Services } from "../../../core/services.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import type { ForegroundLoad } from "../../../dht/repair/foreground-load.ts";
import type { Footer } from "../../../dht/replica/footer.ts";
import type { Inventory } from "../../../dht/storage/inventory.ts";
import type { Buckets } from "../../buckets/buckets.ts";
import { ALL_SIDECARS } from "../../metadata/internal-objects.ts";
import { isInternal } from "../../metadata/object-version.ts";
import { NO_CHANGE, type Replicator } from "../../metadata/replication/replicator.ts";
import { DEFERRED_MAX_BYTES, DEFERRED_MAX_COUNT } from "../../metadata/store/deferred-rows.ts";
import { decodeDetails } from "../../metadata/store/format/codec.ts";
import { type RecoveredRow, rowFromFooter } from "../../metadata/store/format/recovery-codec.ts";
import type { NewVersion } from "../../metadata/store/format/stored-row.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import type { Sidecars } from "../versions/sidecars.ts";
import { readReplicaFooter } from "./replica-footers.ts";

const BATCH_COUNT = 200;
const CHECK_RETRY_MS = 60_000;

/** How often and at which interval members that do not respond are asked again. */
const ASK_COUNT = 5;
const ASK_RETRY_MS = 1_000;

/** A younger object may belong to an upload that is still running. */
const DISCARD_AFTER_MS = 300_000;

export interface Orphan extends Pick<Footer, "id" | "bucket" | "name" | "sizeBytes" | "modifiedMs"> {
  /** Whether the version is live again. Missing if orphans are only listed. */
  readonly restored?: boolean;
  readonly discarded?: boolean;
  /** Why it was not discarded. */
  readonly reason?: string;
}

export interface ScanPart {
  readonly found: readonly Orphan[];
  /** Replicas that were read until now. */
  readonly checked: number;
  /** Replicas on this node, or null while they are being counted. */
  readonly of: number | null;
  readonly unreadable: number;
  /** Orphaned parts of multipart uploads. Their object is only restored if it has a sidecar. */
  readonly uploadParts: number;
}

export interface ScanOptions {
  readonly restore: boolean;
  /** Instead of restoring, garbage-collect the orphans with these version ids on all nodes. */
  readonly discard?: readonly string[] | undefined;
  /** The bucket to scan, or null for all buckets. */
  readonly bucket: string | null;
}

export interface OrphansOptions extends Services {
  readonly view: () => ClusterView;
  readonly metastore: MetadataStore;
  readonly replicator: Pick<Replicator, "write" | "pull">;
  readonly buckets: Pick<Buckets, "history">;
  readonly sidecars: Pick<Sidecars, "read">;
  readonly backend: Pick<Inventory, "get" | "keys" | "ready" | "count" | "added">;
  readonly rate: Pick<RateLimit, "take">;
  readonly foreground: Pick<ForegroundLoad, "yieldTo">;
}

/**
 * Finds orphaned blobs, and rebuilds their metadata from footers and sidecars. Most deletions leave no trace there, so
 * an operator decides what to restore.
 */
export class Orphans {
  /** The orphans that the last `check` found. `interrupted`: a crash during their uploads explains all of them. */
  lastCheck: { found: number; of: number; interrupted?: true } = { found: 0, of: 0 };
  private readonly options: OrphansOptions;
  /** How many replicas the node had added when a check last found nothing. */
  private cleanAtCount: number | null = null;

  constructor(options: OrphansOptions) {
    this.options = options;
  }

  /**
   * Samples the first replicas, so that operators learn of lost metadata. That happens while a node is down, or on the
   * nodes that send it replicas. So a node without new replicas does not repeat the sample, which on S3 it would pay
   * for.
   */
  async check(signal: AbortSignal): Promise<StepResult> {
    const addedCount = this.options.backend.added.count;
    if (addedCount === this.cleanAtCount) return "idle";
    try {
      for await (const { found, checked } of this.scan({ restore: false, bucket: null }, signal)) {
        const areFew = found.length > 0 && found.length <= DEFERRED_MAX_COUNT;
        const interrupted =
          areFew && found.every((each) => each.sizeBytes <= DEFERRED_MAX_BYTES && !this.predatesMetadata(each));
        this.lastCheck = { found: found.length, of: checked, ...(interrupted && { interrupted }) };
        break;
      }
    } catch (error) {
      if (!hasCode(error, "DONT_KNOW")) throw error;
      return { afterMs: CHECK_RETRY_MS }; // peers may have the metadata
    }
    if (this.lastCheck.found > 0) return { afterMs: CHECK_RETRY_MS };
    this.cleanAtCount = addedCount;
    return "idle";
  }

  /** Fetches the changes of all members. Rejects with DONT_KNOW if one may know more objects. */
  async askAll(signal: AbortSignal): Promise<void> {
    const { replicator, clock } = this.options;
    for (let asked = 1; ; asked++) {
      const silent = await replicator.pull("all");
      if (silent.length === 0) return;
      if (asked === ASK_COUNT) {
        const names = silent.join(", ");
        throw new CaskError(
          "DONT_KNOW",
          `${names} did not respond, but may have the metadata. Start all nodes, or remove those that are lost with "cask remove"`,
        );
      }
      await clock.sleep(ASK_RETRY_MS, signal);
    }
  }

  /** Reads the footers of all replicas on this node. */
  async *scan({ restore, discard, bucket }: ScanOptions, signal: AbortSignal): AsyncGenerator<ScanPart> {
    const { backend, foreground, replicator, log } = this.options;
    const sums = { checked: 0, unreadable: 0, uploadParts: 0 };
    let restored = 0;
    for await (const hashes of batches(backend.keys())) {
      await foreground.yieldTo(signal);
      const read = await Promise.all(hashes.map((key) => this.read(key, signal)));
      const versions = read.filter((each) => each !== null && each !== "unreadable");
      const unknown = await this.unknown(versions, signal);
      const chosen = unknown.filter((each) => !isInternal(each) && [null, each.bucket].includes(bucket));
      if (restore) this.assertAllTakeMetadata();
      const found = await Promise.all(
        discard
          ? chosen.filter(({ id }) => discard.includes(id)).map((each) => this.discard(each))
          : chosen.map((each) => (restore ? this.restore(each) : orphanOf(each))),
      );
      if (restore) await this.adoptContents(versions, signal);
      if (restore) await this.adoptSidecars(versions);
      restored += found.filter((each) => each.restored).length;
      sums.checked += hashes.length;
      sums.unreadable += read.filter((each) => each === "unreadable").length;
      sums.uploadParts += unknown.filter(isInternal).length;
      yield { ...sums, found, of: backend.ready ? backend.count : null };
    }
    if (restore) log.warn({}, `an operator restored the metadata of ${restored} objects from their footers`);
    if (restore || discard) await replicator.write(NO_CHANGE);
  }

  /**
   * A node without room for metadata would not learn of a revived version. It deletes the replicas that its peers have
   * collected, and those may be the last ones of that version (`dht/repair/handover.ts`).
   */
  private assertAllTakeMetadata(): void {
    const full = this.options.view().nodes.filter(({ live, shortage }) => live && shortage === "metadata");
    if (full.length === 0) return;
    const urls = full.map(({ baseUrl }) => baseUrl).join(", ");
    throw new CaskError(
      "NO_SPACE",
      `the rebuild has stopped, because these nodes have no room for metadata: ${urls}. Add space there, and repeat it`,
    );
  }

  /** Returns the versions without a row. Replicas may arrive before their metadata, so it pulls from all members. */
  private async unknown(read: readonly FoundVersion[], signal: AbortSignal): Promise<FoundVersion[]> {
    const { metastore } = this.options;
    const isUnknown = ({ id, key }: FoundVersion) => metastore.table.version(id) === null && !metastore.isDeleted(key);
    const unknown: FoundVersion[] = [];
    for await (const found of new Pacer(this.options.clock, signal).each(read))
      if (isUnknown(found)) unknown.push(found);
    if (unknown.length === 0) return [];
    await this.askAll(signal);
    return unknown.filter(isUnknown);
  }

  private async restore(found: FoundVersion): Promise<Orphan> {
    return { ...orphanOf(found), restored: await this.options.metastore.write("restore", found) };
  }

  private async discard(found: FoundVersion): Promise<Orphan> {
    const { metastore, log } = this.options;
    const reason = this.reasonToKeep(found);
    if (reason) return { ...orphanOf(found), discarded: false, reason };
    const discarded = await metastore.write("discardFound", found);
    if (discarded) log.warn({ key: found.key }, `an operator discarded the interrupted upload ${found.id}`);
    return { ...orphanOf(found), discarded };
  }

  private reasonToKeep(found: FoundVersion): string | null {
    const nowMs = this.options.metastore.clock.certainMs();
    if (nowMs === null) return "the time is in doubt: correct the clocks";
    if (found.sidecar || this.predatesMetadata(found))
      return "its metadata may have been lost: restore it, and delete it then";
    const { legalHold, retention } = decodeDetails(found.details);
    // A lock that was set later is only in the row, which an older copy of the database lacks.
    if (legalHold || retention || this.options.buckets.history(found.bucket).objectLock) return "it may be locked";
    return found.modifiedMs + DISCARD_AFTER_MS > nowMs ? "its upload may still be running: wait five minutes" : null;
  }

  private predatesMetadata({ modifiedMs }: Pick<Orphan, "modifiedMs">): boolean {
    const { table, clock } = this.options.metastore;
    return modifiedMs < table.bornMs(clock.wallMs());
  }

  /** A re-encrypted version has several contents on disk until the former ones are garbage-collected. */
  private async adoptContents(versions: readonly FoundVersion[], signal: AbortSignal): Promise<void> {
    const { metastore } = this.options;
    const isUntracked = (found: FoundVersion) =>
      metastore.table.isUntrackedContent(found) && !metastore.isDeleted(found.key);
    if (!versions.some(isUntracked)) return;
    await this.askAll(signal); // a peer may be rewriting the version
    await Promise.all(versions.filter(isUntracked).map((found) => metastore.write("adoptContent", found)));
  }

  /** Restores the rows of the sidecars themselves. Without one, a sidecar would outlast its version. */
  private async adoptSidecars(versions: readonly FoundVersion[]): Promise<void> {
    const { metastore } = this.options;
    const adopt = async ({ id, key, sidecar }: FoundVersion) => {
      if (sidecar && metastore.table.version(id) && !metastore.isDeleted(key))
        await metastore.write("restore", sidecar);
    };
    await Promise.all(versions.map(adopt));
  }

  /** Returns null if the replica has no footer, or was deleted in the meantime. */
  private async read(key: Key, signal: AbortSignal): Promise<FoundVersion | null | "unreadable"> {
    const { backend, rate } = this.options;
    try {
      const read = await readReplicaFooter(backend, key, (lengthBytes) => rate.take(lengthBytes, signal));
      if (!read) return null;
      const found = { ...rowFromFooter(read.footer, key, read.blobBytes), key };
      const isSidecar = ALL_SIDECARS.keyOf(found) !== null;
      return isSidecar ? await this.readSidecar(found, signal) : found;
    } catch (error) {
      signal.throwIfAborted();
      this.options.log.warn({ key, err: error }, `can't read the footer of ${key}: ${messageOf(error)}`);
      return "unreadable";
    }
  }

  /** Returns the version that an orphaned sidecar describes, or null if the sidecar is no orphan. */
  private async readSidecar(sidecar: FoundVersion, signal: AbortSignal): Promise<FoundVersion | null> {
    const { metastore, sidecars, rate } = this.options;
    if (metastore.table.version(sidecar.id) || metastore.isDeleted(sidecar.key)) return null;
    await rate.take(sidecar.sizeBytes, signal);
    const row = await sidecars.read(sidecar, signal);
    return { ...row, key: sidecar.key, sidecar };
  }
}

interface FoundVersion extends RecoveredRow {
  readonly key: Key;
  /** The sidecar in which the version was found, unless it came from a footer. */
  readonly sidecar?: NewVersion;
}

function orphanOf({ id, bucket, name, sizeBytes, modifiedMs }: FoundVersion): Orphan {
  return { id, bucket, name, sizeBytes, modifiedMs };
}

async function* batches(hashes: AsyncIterable<Key>): AsyncGenerator<Key[]> {
  let batch: Key[] = [];
  for await (const key of hashes) {
    if (batch.push(key) < BATCH_COUNT) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}
