import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { Expiry } from "../../buckets/expiry.ts";
import type { BucketSettings } from "../../buckets/settings.ts";
import { rowIdOf } from "../../metadata/foreign-ids.ts";
import { onlyKey } from "../../metadata/object-key.ts";
import {
  type DeleteMarker,
  etagOf,
  isDeleteMarker,
  type ObjectVersion,
  type Version,
} from "../../metadata/object-version.ts";
import type { VersionChange } from "../../metadata/protocol/replication-protocol.ts";
import { DIFFERENCE_MAX_MS } from "../../metadata/store/cluster-clock.ts";
import { ANY_STATE } from "../../metadata/store/decisions.ts";
import type { Listing, ListStep } from "../../metadata/store/lists.ts";
import { allPages, inSteps } from "../../metadata/store/steps.ts";
import type { KeyScope } from "../../metadata/store/version-vectors.ts";
import { LAST_PURGE } from "../../metadata/store/versions/horizons.ts";
import type { ChangedObject, EarlierObject } from "../../metadata/store/versions/point-in-time.ts";
import type { ListedVersion, VersionsOptions } from "../../metadata/store/versions/versions.ts";
import type { ListQuery } from "../lookup.ts";
import type { Uses } from "../services.ts";
import { RestoredVersions } from "./restored-versions.ts";
import type { Sidecars } from "./sidecars.ts";

export interface HistoryOptions
  extends Uses<"metastore" | "buckets" | "keyring" | "replicator" | "keepMs" | "onRemoval"> {
  readonly sidecars?: Pick<Sidecars, "remove">;
}

export type VersionsQuery = ListQuery & Pick<VersionsOptions, "below" | "withEnded">;

type VersionAddress = Pick<ObjectVersion, "bucket" | "name" | "id">;

/** Object versions and point-in-time reads. No answer is stale: each may reject with DONT_KNOW. */
export class History {
  /** To free space, this process has collected the versions that ended by this time ahead of schedule. */
  reclaimedUntilMs = 0;
  readonly restored: RestoredVersions;
  private readonly options: HistoryOptions;
  private readonly expiry: Expiry;

  constructor(options: HistoryOptions) {
    this.options = options;
    this.restored = new RestoredVersions(options);
    this.expiry = new Expiry(options.buckets, options.metastore.clock);
  }

  /** Returns a version that S3 lists, or null. It may be a delete marker. The id "null" names S3's null version. */
  find({ bucket, name, id }: VersionAddress): Promise<Version | null> {
    const { metastore, buckets, keyring } = this.options;
    return this.read({ bucket, name }, () => {
      const found =
        id === "null"
          ? metastore.table.nullVersion(bucket, name)
          : metastore.table.version(rowIdOf({ bucket, name }, id, metastore.table.version));
      if (found?.state !== "live" || found.bucket !== bucket || found.name !== name) return null;
      if (id !== "null") return found.details.isVersioned ? keyring.reveal(found) : null;
      const hasExpired = !buckets.hasVersioning(bucket) && found.kind === "object" && this.expiry.isOver(found);
      return hasExpired ? null : keyring.reveal(found);
    });
  }

  /** Returns a version by its id, even a deleted one. Rejects with NOT_FOUND if it was garbage-collected. */
  async findKept({ bucket, name, id }: VersionAddress): Promise<ObjectVersion> {
    const { metastore } = this.options;
    const found = await this.read({ bucket, name }, () =>
      metastore.table.version(rowIdOf({ bucket, name }, id, metastore.table.version)),
    );
    const isObject =
      found?.bucket === bucket && found.name === name && found.state !== "open" && found.kind === "object";
    const horizonMs = metastore.table.horizonMs(bucket, metastore.clock.wallMs());
    const isKept = isObject && (found.state === "live" || found.changedMs > horizonMs);
    if (isKept && !found.details.parts.some(({ key }) => metastore.isDeleted(key)))
      return this.options.keyring.reveal(found);
    throw new CaskError("NOT_FOUND", "the object has no such version, or its data is no longer kept");
  }

  /**
   * Returns the version that was current at a time. Rejects with NOT_FOUND, or DONT_KNOW if clocks were skewed then.
   */
  async findAt(bucket: string, name: string, atMs: number, signal?: AbortSignal): Promise<ObjectVersion> {
    const { metastore } = this.options;
    const query = { ...onlyKey(name), limit: 1, withParts: true, signal };
    const step = (rest: ListQuery) => metastore.table.listAt(bucket, { ...rest, ...this.pointInTime(bucket, atMs) });
    const listing = await this.read({ bucket, name }, () => inSteps(metastore, step, query));
    const [found] = listing.files;
    if (found?.isUncertain) {
      throw new CaskError(
        "DONT_KNOW",
        "a clock was wrong when the object changed, so its version of that time is unknown: choose one by its id",
      );
    }
    if (found) return this.options.keyring.reveal(found);
    const why = atMs < this.keptSinceMs(bucket) ? ", or its data is no longer kept" : "";
    throw new CaskError("NOT_FOUND", `${bucket} had no object with this key at that time${why}`);
  }

  /** Returns the latest version of an object that `Lookup.find` has just found absent, if that is a delete marker. */
  async markerOn(bucket: string, name: string): Promise<DeleteMarker | null> {
    const { metastore, replicator } = this.options;
    const query = () => metastore.table.listVersions(bucket, { ...onlyKey(name), limit: 1 }).files;
    // That lookup has passed the read barrier, unless a peer has answered it.
    const [latest] = replicator.provides("barrierReads") ? query() : await this.read({ bucket, name }, query);
    return latest && isDeleteMarker(latest) ? latest : null;
  }

  /** Whether a version still exists in a versioned bucket, according to the local metadata. */
  isOldUnguarded(id: string): boolean {
    const version = this.options.metastore.table.version(id);
    return version?.state === "live" && this.options.buckets.hasVersioning(version.bucket);
  }

  list(bucket: string, query: VersionsQuery): Promise<Listing<ListedVersion>> {
    const { metastore, buckets } = this.options;
    const isExpired = (object: ObjectVersion) => !buckets.hasVersioning(bucket) && this.expiry.isOver(object);
    return this.page(bucket, query, (rest) => metastore.table.listVersions(bucket, { ...rest, isExpired }));
  }

  /** Whether a prefix has more than about so many versions, according to the local metadata. */
  hasMoreThanUnguarded(bucket: string, prefix: string, count: number): boolean {
    return this.options.metastore.table.countVersions(bucket, prefix, count + 1) > count;
  }

  listReplaced(bucket: string, query: ListQuery): Promise<Listing> {
    return this.page(bucket, query, (rest) => this.options.metastore.table.listReplaced(bucket, rest));
  }

  listAt(bucket: string, query: ListQuery, atMs: number): Promise<Listing<EarlierObject>> {
    return this.page(bucket, query, (rest) =>
      this.options.metastore.table.listAt(bucket, { ...rest, ...this.pointInTime(bucket, atMs) }),
    );
  }

  /** Lists the objects that have changed since a time. Rejects with DONT_KNOW under clock skew. */
  async listChanges(bucket: string, query: ListQuery, atMs: number): Promise<Listing<ChangedObject>> {
    const { metastore, replicator, buckets } = this.options;
    const isExpired = (object: ObjectVersion) => this.expiry.isOver(object);
    await replicator.compareClocks();
    const listing = await this.page(bucket, query, (rest) => {
      metastore.clock.assertAgreedEverywhere(); // the decider dates the changes of a rollback
      const { ttlSeconds } = buckets.rule(bucket);
      return metastore.table.listChanges(bucket, { ...rest, ...this.pointInTime(bucket, atMs), isExpired, ttlSeconds });
    });
    const files: ChangedObject[] = [];
    for await (const changed of metastore.pacer(query.signal).each(listing.files))
      files.push(this.withPlainEtag(changed));
    return { ...listing, files };
  }

  /** The row of an encrypted object does not show the ETag that clients know, so this decrypts it. */
  private withPlainEtag(changed: ChangedObject): ChangedObject {
    const { metastore, keyring } = this.options;
    const current = keyring.isEmpty ? null : metastore.table.find(changed.bucket, changed.name);
    return current && etagOf(current) === changed.etag
      ? { ...changed, etag: etagOf(keyring.reveal(current)) }
      : changed;
  }

  /** How long the data of overwritten and deleted objects is kept. */
  keepMs(bucket: string): number {
    const { buckets, keepMs, replicator } = this.options;
    const seconds = buckets.history(bucket).keep?.seconds ?? null;
    return seconds === null ? Math.max(keepMs, replicator.othersKeepMs) : 1_000 * seconds;
  }

  /** What was replaced or deleted before this time may be gone. It is never in the future. */
  keptSinceMs(bucket: string, nowMs = this.options.metastore.clock.wallMs()): number {
    const { metastore, buckets } = this.options;
    const { sinceMs = 0 } = buckets.history(bucket).keep ?? {};
    // A longer keep period does not bring back what was collected before it was set. A future time is from a wrong
    // clock.
    const bySettingMs = sinceMs > nowMs ? 0 : sinceMs;
    const byMetadataMs = metastore.table.knownSinceMs(bucket, nowMs);
    const byPeriodMs = nowMs - this.keepMs(bucket);
    return Math.min(nowMs, Math.max(bySettingMs, byMetadataMs, byPeriodMs));
  }

  /** Returns the setting for a new keep period. Like garbage collection, it ignores clocks that are ahead. */
  keepSetting(bucket: string, seconds: number | null): BucketSettings["keep"] {
    return { seconds, sinceMs: this.keptSinceMs(bucket, this.options.metastore.clock.certainMs() ?? undefined) };
  }

  /** True if the clocks are behind, or were ahead when the cluster began. */
  get beginsInFuture(): boolean {
    const { table, clock } = this.options.metastore;
    const nowMs = clock.newMs();
    return (
      nowMs !== null &&
      this.options.replicator.provides("completeCopy") &&
      table.bornMs(nowMs) > nowMs + DIFFERENCE_MAX_MS
    );
  }

  /** Makes all nodes garbage-collect what is deleted by now. Resolves with how many nodes know it. */
  purgeDeleted(): Promise<number> {
    const { metastore, replicator, onRemoval } = this.options;
    const store = async () => {
      metastore.clock.assertExact();
      await metastore.write("correctPast", "operator");
      await metastore.records.put(LAST_PURGE, "", {});
      onRemoval();
    };
    return replicator.write({ needs: "order", store });
  }

  /** Yields the blob hashes of noncurrent versions, and of deleted ones that are not garbage-collected yet. */
  endedBlobs(): Iterable<Key[]> {
    return this.options.metastore.table.endedBlobs();
  }

  /** Returns all versions of a bucket that this node knows, page by page. */
  listUnguarded(bucket: string, withParts = false): AsyncGenerator<readonly ListedVersion[]> {
    const { metastore } = this.options;
    return allPages<ListedVersion>(metastore, (rest, below) =>
      metastore.table.listVersions(bucket, { ...rest, below, withParts }),
    );
  }

  /**
   * Destroys a version, or changes its lock. Rejects with FORBIDDEN if its lock or `onlyIf` forbid that, or if it no
   * longer meets `expected`, which is an `exactVersionCondition`.
   */
  async change({ bucket, name, id }: VersionAddress, ofVersion: VersionChange, by?: string, expected = ANY_STATE) {
    const change = { bucket, name, id, expected, ofVersion, ...(by && { by }) };
    await this.options.replicator.decide(change).catch(async (error: unknown) => {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
      // A lock that has lost to the deletion of its version is not forbidden. The next attempt gets 404, or another
      // version.
      const hasEnded = () => this.options.metastore.table.version(id)?.state !== "live";
      if (ofVersion.kind !== "destroy" && (await this.read({ bucket, name }, hasEnded))) {
        throw new CaskError("DONT_KNOW", "nothing was changed, because the version was deleted meanwhile: try again");
      }
      throw new CaskError("FORBIDDEN", messageOf(error));
    });
    if (ofVersion.kind === "destroy") await this.options.sidecars?.remove(id);
  }

  private pointInTime(bucket: string, atMs: number) {
    const isKept = atMs >= this.keptSinceMs(bucket);
    return { atMs, nowMs: this.options.metastore.clock.wallMs(), isKept };
  }

  private page<Entry extends Version>(bucket: string, query: ListQuery, step: (rest: ListQuery) => ListStep<Entry>) {
    return this.read({ bucket, prefix: query.prefix ?? "" }, async () => {
      const { metastore } = this.options;
      let listing = await inSteps(metastore, step, query);
      // A full page may name a next key although none of the remaining keys has anything to list. Look one entry ahead,
      // so that the last page is not marked as truncated.
      if (listing.next !== null && listing.next !== listing.last && !listing.isShort) {
        const { files, folders, isShort } = await inSteps(metastore, step, { ...query, from: listing.next, limit: 1 });
        if (files.length + folders.length === 0 && !isShort) listing = { ...listing, next: null };
      }
      return { ...listing, files: await this.options.keyring.revealAll(listing.files) };
    });
  }

  private async read<T>(scope: KeyScope, query: () => T | Promise<T>) {
    checkBucket(scope.bucket);
    return this.options.replicator.read(query, { scope: { ...scope, hasHistory: () => true }, what: "the versions" });
  }
}
