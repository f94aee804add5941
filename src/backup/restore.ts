import { haveSameAccess } from "../buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS, isPublicBucket } from "../buckets/settings.ts";
import type { Cask } from "../client/cask-on-node.ts";
import { type Clock, SystemClock } from "../core/async/clock.ts";
import { inOrder } from "../core/async/concurrently.ts";
import { RateLimit } from "../core/async/rate-limit.ts";
import { CaskError, hasCode, messageOf } from "../core/errors.ts";
import { formatCount } from "../core/format.ts";
import { type Key, keyOfHex, parseKey } from "../core/key.ts";
import { etagOf } from "../metadata/object-version.ts";
import type { RestoredObject } from "../objects/restore.ts";
import type { RestoreLine } from "../protocol/backup.ts";
import type { KeyTable } from "../storage/key-table.ts";
import { fetchClusterInfo } from "./cluster-info.ts";
import { ClusterLists, type Losses } from "./cluster-lists.ts";
import {
  hasData,
  hashesIn,
  type Saved,
  type SavedBucket,
  type SavedKey,
  type SavedObject,
  type SavedPolicy,
  sizeOf,
} from "./lines.ts";
import { currentObjectsIn, type ListedObject } from "./listing.ts";
import { AccessGuard } from "./restoring/access-guard.ts";
import { hasSameBytes, isReencrypted, isSame, isSameKey } from "./restoring/comparison.ts";
import { CurrentSettings } from "./restoring/current-settings.ts";
import { ListingCursor, savedFormOf, savedVersionOf } from "./restoring/listed-objects.ts";
import { NewestAccess } from "./restoring/newest-access.ts";
import type { RestoredState } from "./restoring/restored-state.ts";
import { Sender } from "./restoring/sender.ts";
import {
  groupedByObject,
  type ListedHistory,
  listedHistories,
  type Outcome,
  PresentVersions,
  restoredFormOf,
  restoreVersions,
  type SavedHistory,
} from "./restoring/versions.ts";
import { type FoundSnapshot, findSnapshot, findSnapshotWithBlob } from "./snapshots/find-snapshot.ts";
import type { Target } from "./target.ts";
import { weightOfSize } from "./transfer-weight.ts";

/** The limit is high because concurrent uploads share disk syncs and requests between nodes. */
const CONCURRENCY = 128;

export interface RestoreOptions {
  readonly cask: Cask;
  readonly target: Target;
  /** The beginning of the name of a snapshot. Default: see `findSnapshot`. */
  readonly snapshot?: string | undefined;
  /** Restore the last state that was saved by this time. */
  readonly atMs?: number | undefined;
  /** Restore only objects whose `bucket/key` begins with this text. Without a slash, it names a bucket or a blob. */
  readonly place?: string | undefined;
  /** Restore only the one object whose `bucket/key` equals the given text. */
  readonly exact?: boolean | undefined;
  /** Makes it a dry run: nothing is stored, and this is called instead. */
  readonly onPlanned?: ((what: string) => Promise<void>) | undefined;
  /** Replace newer objects and settings in the cluster. */
  readonly replace?: boolean | undefined;
  /** Restore objects that would expire at once, as if they were uploaded now. */
  readonly expired?: boolean | undefined;
  /** Restore access keys too. This is optional because a key may have been removed after it was stolen. */
  readonly keys?: boolean | undefined;
  /** Called for what is left out on purpose. */
  readonly onNote?: (text: string) => void;
  readonly bytesPerSecond: number;
  readonly clock?: Clock;
  readonly onProgress?: (bytes: number) => void;
  /** Called for each object or blob that could not be restored. */
  readonly onProblem: (problem: string) => void;
}

export interface RestoreResult extends RestoredState {
  /** The number of restored objects, noncurrent versions, delete markers, blobs and access keys. */
  readonly restored: number;
  /** The number of items that the cluster already had. */
  readonly unchanged: number;
  /** The number of items of which the cluster has a newer version. */
  readonly newer: number;
  /** The number of objects that were left out because they have expired since the backup. */
  readonly expired: number;
  /** The number of blobs that were left out because an operator has deleted them. It is omitted if there are none. */
  readonly deleted?: number;
  readonly problems: number;
}

interface Step {
  readonly run: () => Promise<Outcome | readonly Outcome[] | null>;
  readonly sizeBytes?: number | undefined;
}

/** Stores what a snapshot has and the cluster lacks. May be interrupted and repeated at any time. */
export async function restore(options: RestoreOptions): Promise<RestoreResult> {
  const blob = blobNamedBy(options);
  if (blob) return restoreOneBlob(blob, options);
  const { cask, target, snapshot: wanted = "", atMs, onNote = () => undefined } = options;
  const { clock, volumes } = await fetchClusterInfo(cask, options.clock ?? new SystemClock());
  let damaged = 0;
  const onDamaged = (problem: string) => {
    // Falling back to an earlier snapshot would overwrite objects with older data than the operator expects.
    if (options.replace) throw new CaskError("CORRUPT", `${problem}: choose another with --snapshot or --at`);
    damaged++;
    options.onProblem(`${problem}; the one before it is used`);
  };
  return ClusterLists.use(cask, async (lists) => {
    const read = (saved: AsyncIterable<Saved>) => lists.copy(saved);
    const found = await findSnapshot(target, { wanted, atMs, into: { cask, volumes }, read, onDamaged, onNote });
    const { name: snapshot, changesUntil, lines } = found;
    const metadata = await lists.metadata();
    const settings = await CurrentSettings.read(metadata);
    const blobs = await lists.blobs();
    const lost = await lists.lost();
    const cluster = {
      current: new ListingCursor(currentObjectsIn(metadata)),
      histories: new ListingCursor(listedHistories(metadata)),
      settings,
      blobs,
      lost,
      newest: await accessLimitFor(options, found, settings),
    };
    const counts = await new Restore({ ...options, clock }, cluster).run(lines);
    return { snapshot, changes_until: changesUntil, ...counts, problems: counts.problems + damaged };
  });
}

/**
 * Returns the access that an older state of a lost cluster must not exceed.
 *
 * The only exception is an operator who wants that state as it was, and so names it for a cluster that has nothing yet. But a
 * cluster can also be empty after the newest state was restored, if that state or the chosen part of it had nothing. In
 * such a case only `replace` shows the intent, because no message advises it for an empty cluster.
 */
async function accessLimitFor(
  { target, snapshot, atMs, place, replace }: RestoreOptions,
  found: FoundSnapshot<unknown>,
  cluster: CurrentSettings,
): Promise<NewestAccess | undefined> {
  const newest = found.newestOfOther === undefined ? undefined : await NewestAccess.read(target, found.newestOfOther);
  if (!newest || newest.isOf(found)) return undefined;
  const isNamed = snapshot !== undefined || atMs !== undefined;
  const wouldShowNewest = !place && newest.fillsCluster;
  const isWantedAsItWas = isNamed && cluster.isEmpty && (replace === true || wouldShowNewest);
  return isWantedAsItWas ? undefined : newest;
}

/** Returns the standalone blob that `place` names, if any. No bucket's name has a colon. Throws BAD_KEY. */
export function blobNamedBy({ place }: Pick<RestoreOptions, "place">): Key | undefined {
  return place?.startsWith("sha1:") ? parseKey(place) : undefined;
}

/** Uploads the blob even if nodes list it, because that replaces replicas whose damage nobody has noticed yet. */
async function restoreOneBlob(key: Key, options: RestoreOptions): Promise<RestoreResult> {
  const { cask, target, snapshot: wanted = "", atMs, onPlanned, onNote = () => undefined } = options;
  const { snapshot } = await findSnapshotWithBlob(target, key, { wanted, atMs, onNote });
  const rate = new RateLimit(options.bytesPerSecond, options.clock ?? new SystemClock());
  await (onPlanned ? onPlanned(key) : new Sender(cask, target, rate).sendBlob(key));
  return { snapshot, restored: 1, unchanged: 0, newer: 0, expired: 0, problems: 0 };
}

/** What the cluster has before the restore. */
interface ClusterContents {
  readonly current: ListingCursor;
  readonly histories: ListingCursor<ListedHistory>;
  readonly settings: CurrentSettings;
  readonly blobs: KeyTable;
  readonly lost: Losses;
  /** See `accessLimitFor`. */
  readonly newest?: NewestAccess | undefined;
}

/** One restore, which walks through the snapshot and the cluster's listing side by side. */
export class Restore {
  private readonly options: RestoreOptions;
  private readonly current: ListingCursor;
  private readonly histories: ListingCursor<ListedHistory>;
  /** The buckets that were reported to lack the versioning or object lock that their saved versions need. */
  private readonly bucketsLackingSettings = new Set<string>();
  private readonly bucketsWithPublicObjects = new Set<string>();
  private readonly settings: CurrentSettings;
  private readonly blobs: KeyTable;
  private readonly lost: Losses;
  private readonly newest: NewestAccess | undefined;
  /** The ids of lost versions whose object the snapshot has. */
  private readonly lostSeen = new Set<string>();
  /** The lost standalone blobs that have not turned up in the snapshot so far. */
  private readonly unsavedLostBlobs: Set<Key>;
  private readonly savedKeys = new Set<string>();
  /** Saved policies whose name means something else in the cluster, or nothing. */
  private readonly unrestoredPolicies = new Set<string>();
  private readonly guard: AccessGuard;
  private readonly clock: Clock;
  private readonly sender: Sender;
  private readonly counts: Record<Outcome, number> = {
    restored: 0,
    unchanged: 0,
    newer: 0,
    expired: 0,
    deleted: 0,
    problems: 0,
  };

  constructor(options: RestoreOptions, { current, histories, settings, blobs, lost, newest }: ClusterContents) {
    this.options = options;
    this.current = current;
    this.histories = histories;
    this.lost = lost;
    this.newest = newest;
    this.unsavedLostBlobs = new Set(lost.blobs);
    this.settings = settings;
    this.blobs = blobs;
    this.guard = new AccessGuard((text) => options.onNote?.(text));
    this.clock = options.clock ?? new SystemClock();
    this.sender = new Sender(options.cask, options.target, new RateLimit(options.bytesPerSecond, this.clock));
  }

  async run(snapshot: AsyncIterable<Saved>) {
    const { onProgress, onNote, onProblem, keys, place } = this.options;
    // Steps start in the order of the snapshot, and run concurrently.
    const weightOf = ({ sizeBytes = Number.POSITIVE_INFINITY }: Step) => weightOfSize(sizeBytes);
    for await (const outcome of inOrder(this.steps(snapshot), CONCURRENCY, ({ run }) => run(), weightOf)) {
      for (const each of [outcome ?? []].flat()) this.counts[each]++;
      onProgress?.(this.sender.sentBytes);
    }
    for (const [name, key] of keys ? this.settings.keys : []) {
      // A key that only the newest state has is in use, so nobody should be told to remove it.
      if (this.savedKeys.has(name) || this.newest?.hasKey(key)) continue;
      onNote?.(`the access key ${name} is not in the snapshot, and stays; "cask key remove" removes it`);
    }
    if (place === undefined && this.lost.count > this.lostSeen.size) {
      const count = this.lost.count - this.lostSeen.size;
      this.counts.problems += count;
      onProblem(`the snapshot lacks ${formatCount(count, "lost or unavailable object")}; "cask lost" lists them`);
    }
    if (place === undefined && this.unsavedLostBlobs.size > 0) {
      this.counts.problems += this.unsavedLostBlobs.size;
      onProblem(
        `the snapshot lacks ${formatCount(this.unsavedLostBlobs.size, "lost or unavailable blob")}; ` +
          '"cask lost" lists them, and "cask restore TARGET sha1:…" searches all snapshots for one',
      );
    }
    const { deleted, ...counts } = this.counts;
    return { ...counts, ...(deleted > 0 && { deleted }) };
  }

  private async *steps(snapshot: AsyncIterable<Saved>): AsyncGenerator<Step> {
    const { place = "", exact } = this.options;
    const prefix = place === "" || place.includes("/") ? place : `${place}/`;
    let enclosing: SavedBucket | undefined;
    for await (const saved of groupedByObject(snapshot)) {
      const path = pathOf(saved);
      // The restore of a prefix needs its bucket's restrictions, but only once an object is found under it.
      if (saved.kind === "bucket" && prefix.startsWith(path) && prefix !== path) enclosing = saved;
      const isSelected = exact ? path === place : path.startsWith(prefix);
      if (!isSelected) continue;
      if (enclosing) await this.restoreSettings(enclosing, true);
      enclosing = undefined;
      if (saved.kind === "bucket")
        await this.restoreSettings(saved); // before its objects
      else if (saved.kind === "accessKey" || saved.kind === "policy") {
        // One at a time: policies precede their users, and users their service accounts.
        const outcome = await (saved.kind === "accessKey" ? this.restoreKey(saved) : this.restorePolicy(saved));
        yield { run: async () => outcome };
      } else if (saved.kind === "blob")
        yield { run: () => this.restoreBlob(saved.blob), sizeBytes: this.sender.expectedBlobBytes() };
      else if (saved.kind === "history") yield await this.stepOf(saved);
      else {
        const current = await this.currentVersion(saved.file);
        yield { run: () => this.restoreObject(saved, current), sizeBytes: sizeOf(saved) };
      }
    }
  }

  private async currentVersion(location: Pick<ListedObject, "bucket" | "name">): Promise<ListedObject | null> {
    const current = await this.current.find(location);
    return current && !this.isExpired({ ...current, modifiedMs: current.details.modifiedMs }) ? current : null;
  }

  private async stepOf(saved: SavedHistory): Promise<Step> {
    const current = await this.currentVersion(saved);
    const listed = await this.histories.find(saved);
    const present = new PresentVersions(listed?.versions);
    const restoring = {
      present,
      settings: this.settings.get(saved.bucket),
      mayHide: current === null || this.options.replace === true,
      isExpired: (object: SavedObject) => this.isDue(object),
      isLost: (id: string) => this.noteIfLost(id),
      onUnfit: (setting: string) => this.noteMissingSetting(saved.bucket, setting),
      restoreCurrent: (object: SavedObject, isPlaced = false) => {
        // A version that the newest state has may have been made private since.
        const isPrivateNow = this.newest !== undefined && present.isPrivate(object);
        const file = isPrivateNow ? { ...object.file, acl: "private" as const } : object.file;
        return this.restoreObject({ ...object, file }, current, isPlaced);
      },
      send: (line: RestoreLine, hashes: readonly string[], id: string) =>
        this.sendProtected(`${pathOf(saved)} (version ${id})`, line, hashes),
      sendAgain: async (line: RestoreLine) => this.options.onPlanned ?? this.sender.sendLine(line),
    };
    const sizeBytes = saved.lines.reduce((max, line) => Math.max(max, hasData(line) ? sizeOf(line) : 0), 0);
    return { run: () => restoreVersions(saved, restoring), sizeBytes };
  }

  private noteMissingSetting(bucket: string, setting: string): void {
    if (this.bucketsLackingSettings.has(bucket)) return;
    this.bucketsLackingSettings.add(bucket);
    this.counts.problems++;
    this.options.onProblem(
      `${bucket} has no ${setting}, so versions or locks are left out: enable it, and repeat this`,
    );
  }

  private async restorePolicy(saved: SavedPolicy): Promise<Outcome | null> {
    const { name } = saved.accessPolicy;
    const { keys, onNote, onPlanned } = this.options;
    const exists = this.settings.policies.has(name);
    // The policy may have been narrowed since, so only its newest text returns.
    const latest = this.newest?.policyNamed(name);
    if (!exists && this.newest && !latest) {
      this.unrestoredPolicies.add(name);
      if (keys) onNote?.(`left out the policy ${name}, because it was removed later`);
      return null;
    }
    if (!keys && !exists) onNote?.(`left out the policy ${name}; --keys restores it`);
    if (!keys || (exists && onPlanned)) return null;
    // Only a node can compare the texts.
    const outcome = await this.attempt(`the policy ${name}`, () =>
      this.sender.sendLine({ accessPolicy: (latest ?? saved).accessPolicy }),
    );
    if (outcome !== "restored") this.unrestoredPolicies.add(name);
    if (outcome === "newer") onNote?.(`the policy ${name} differs from the saved one, and stays`);
    return outcome === "newer" || (exists && outcome === "restored") ? null : outcome;
  }

  private async restoreKey(saved: SavedKey): Promise<Outcome | null> {
    const { name } = saved.accessKey;
    const { keys, onNote, onPlanned } = this.options;
    const current = this.settings.keys.get(name);
    this.savedKeys.add(name);
    if (!current && this.newest?.hasKey(saved.accessKey) === false) {
      if (keys) onNote?.(`left out the access key ${name}, because it was removed or changed later`);
      return null;
    }
    if (!keys) {
      if (!current) onNote?.(`left out the access key ${name}; --keys restores it`);
      return null;
    }
    if (isSameKey(saved.accessKey, current)) return null;
    const policy = saved.accessKey.policies?.find((each) => this.unrestoredPolicies.has(each));
    if (policy !== undefined && !current) {
      this.options.onProblem(
        `the access key ${name}: left out, because the cluster's policy ${policy} is not the saved one`,
      );
      return "problems";
    }
    const send = () => this.sender.sendLine({ accessKey: saved.accessKey });
    const outcome = current ? "newer" : await this.attempt(`the access key ${name}`, send);
    if (outcome === "restored") onNote?.(`the access key ${name} ${onPlanned ? "would return" : "returns"}`);
    if (outcome !== "newer") return outcome;
    onNote?.(`the access key ${name} differs from the saved one, and stays; to restore it, remove it first`);
    return null;
  }

  /**
   * Restores the record that the data came from MinIO. That record changes the S3 API for all buckets, so a partial
   * restore does not bring it into a cluster that is in use.
   */
  private async restoreOrigin(): Promise<void> {
    const { place, onNote, onPlanned } = this.options;
    const isCarried = !place || !this.settings.hasObjects;
    const effect = isCarried
      ? "CASK_MINIO_COMPAT defaults to true"
      : "its applications may need CASK_MINIO_COMPAT=true";
    onNote?.(`the data was taken over from MinIO, so ${effect}`);
    if (isCarried && !onPlanned) await this.sender.sendLine({ isFromMinio: true });
    this.settings.isFromMinio = isCarried;
  }

  private async restoreSettings(saved: SavedBucket, isPartial = false): Promise<void> {
    const { bucket } = saved;
    const { replace = false, onPlanned, onNote = () => undefined } = this.options;
    if (saved.isFromMinio && !this.settings.isFromMinio) await this.restoreOrigin();
    try {
      const wanted = this.newest?.restrict(saved) ?? saved;
      // The settings of the newest state are meant to differ, so nobody should be told to replace them.
      const isUpToDate = !replace && this.newest?.hasSettingsIn(this.settings, saved) === true;
      const how = { replace, isPartial, onNote, nowMs: this.clock.wallMs() };
      const settings = isUpToDate ? null : this.settings.choose(wanted, how);
      if (settings) {
        if (wanted !== saved) onNote(`${bucket} gets no access that it lacked in the newest state`);
        await (onPlanned ? onPlanned(`the settings of ${bucket}`) : this.sender.sendLine({ bucket, settings }));
        this.noteIfPublished(bucket, settings);
        this.settings.set(bucket, settings);
      }
    } catch (error) {
      if (!hasCode(error, "BAD_REQUEST")) throw error;
      this.counts.problems++;
      this.options.onProblem(`the settings of ${bucket}: ${messageOf(error)}`);
    }
    this.guard.add(bucket, { ...DEFAULTS, ...saved.settings }, this.settings.get(bucket));
  }

  private noteIfPublished(bucket: string, next: BucketSettings): void {
    const { onNote, onPlanned } = this.options;
    const former = this.settings.get(bucket);
    if (!isPublicBucket(next, bucket) || haveSameAccess(former, next)) return;
    const becomes = onPlanned ? "would become" : "becomes";
    const detail = isPublicBucket(former, bucket) ? " by other rules than before" : "";
    onNote?.(`the bucket ${bucket} ${becomes} public${detail}`);
  }

  /**
   * Restores the current version of an object, unless the cluster has the same or a newer one. `isPlaced` says that
   * this restore has just made the saved version the latest one, with its original time.
   */
  private async restoreObject(saved: SavedObject, current: ListedObject | null, isPlaced = false): Promise<Outcome> {
    const { replace, expired, onNote, onProblem } = this.options;
    const isLost = current !== null && this.noteIfLost(current.id);
    if (isLost && !replace) {
      const repair = repairLineFor(saved, current);
      if (repair) return this.attempt(pathOf(saved), () => this.sender.sendLine(repair, hashesIn(saved)));
    }

    const isThere = current !== null && !isLost && isSame(saved, current);
    const isExpired = this.isDue(saved);
    const needsRenewal = isExpired && expired;
    if (isThere && !needsRenewal) return "unchanged";

    const hasNewer = current !== null && !isThere && current.details.modifiedMs >= saved.file.modifiedMs;
    if (hasNewer && !replace) {
      if (!isLost) return "newer";
      onProblem(
        `${pathOf(saved)}: it is lost or unavailable, and the snapshot has an older version; --replace restores that`,
      );
      return "problems";
    }
    if (isExpired && !expired) {
      onNote?.(`would expire at once: ${pathOf(saved)}`);
      return "expired";
    }
    const object = isExpired ? { ...saved.file, expiresMs: null, modifiedMs: this.clock.wallMs() } : saved.file;
    if (isExpired && this.isDue({ ...saved, file: object })) {
      onProblem(
        `${pathOf(saved)}: a lifecycle rule with a date would delete it again; remove the rule, and repeat this`,
      );
      return "problems";
    }
    return this.makeCurrent({ ...saved, file: object }, current, isPlaced);
  }

  /** Without `replace`, the write is conditional, because an object that was uploaded since the listing is newer too. */
  private async makeCurrent(saved: SavedObject, current: ListedObject | null, isPlaced: boolean): Promise<Outcome> {
    const exists = current !== null;
    if (this.options.replace) {
      const staysPrivate = this.newest !== undefined && current?.details.acl === "private";
      const file = staysPrivate ? { ...saved.file, acl: "private" as const } : saved.file;
      return this.sendObject({ ...saved, file }, undefined, exists);
    }
    if (isPlaced) {
      // The placed version stays current until a worker applies the lifecycle rule, so expect its ETag first.
      const outcome = await this.sendObject(saved, saved.file.etag ?? saved.file.sha1);
      if (outcome !== "newer") return outcome;
    }
    return this.sendObject(saved, exists ? etagOf(current) : "absent", exists);
  }

  /** Returns whether the bytes of a version are lost, and counts it. */
  private noteIfLost(id: string): boolean {
    if (this.lost.has(id)) this.lostSeen.add(id);
    return this.lostSeen.has(id);
  }

  private sendObject(saved: SavedObject, expected: string | undefined, exists = false): Promise<Outcome> {
    const line = { file: restoredFormOf(saved), expected };
    const hashes = hashesIn(saved);
    return this.sendProtected(pathOf(saved), line, hashes, exists ? ", in place of the current object" : "");
  }

  private async sendProtected(
    what: string,
    line: RestoreLine,
    hashes: readonly string[],
    detail = "",
  ): Promise<Outcome> {
    try {
      const safe = "file" in line ? { ...line, file: this.guard.protect(line.file) } : line;
      if ("file" in safe) this.noteIfPublicAcl(safe.file);
      return this.attempt(what, () => this.sender.sendLine(safe, hashes), detail);
    } catch (error) {
      this.options.onProblem(`${what}: ${messageOf(error)}`);
      return "problems";
    }
  }

  private noteIfPublicAcl({ bucket, name, acl }: RestoredObject): void {
    if (acl !== "public-read" || this.bucketsWithPublicObjects.has(bucket)) return;
    const { onNote, onPlanned } = this.options;
    this.bucketsWithPublicObjects.add(bucket);
    onNote?.(`${bucket}: objects such as ${name} ${onPlanned ? "would return" : "return"} with the ACL public-read`);
  }

  private isExpired(object: Parameters<CurrentSettings["expiryOf"]>[0]): boolean {
    return this.settings.expiryOf(object) <= this.clock.wallMs();
  }

  /** Whether its own expiry, a `ttl` or a lifecycle rule would delete the object at once. */
  private isDue(saved: SavedObject): boolean {
    return this.settings.endOf(saved) <= this.clock.wallMs();
  }

  private async restoreBlob(sha1: string): Promise<Outcome> {
    const key = keyOfHex(sha1);
    const isLost = this.unsavedLostBlobs.delete(key);
    if (this.blobs.has(key) && !isLost) return "unchanged";
    return this.attempt(key, () => this.sender.sendBlob(key));
  }

  /** Restores one item, and reports its failure as a problem. Throws errors that would affect all items. */
  private async attempt(what: string, work: () => Promise<unknown>, detail = ""): Promise<Outcome> {
    const { onPlanned } = this.options;
    try {
      await (onPlanned ? onPlanned(what + detail) : work());
      return "restored";
    } catch (error) {
      if (hasCode(error, "PRECONDITION_FAILED")) return "newer";
      if (hasCode(error, "DELETED")) return "deleted";
      const concernsOneItem = error instanceof CaskError && !error.retry;
      if (!concernsOneItem || hasCode(error, "FORBIDDEN") || hasCode(error, "UNAUTHORIZED")) throw error;
      this.options.onProblem(`${what}: ${messageOf(error)}`);
      return "problems";
    }
  }
}

/** Returns the request that gives a lost version its data back, or null if the snapshot has different data. */
function repairLineFor(saved: SavedObject, lost: ListedObject): RestoreLine | null {
  if (isReencrypted(saved, lost)) return { lost: lost.id, saved: restoredFormOf(saved) };
  if (!hasSameBytes(saved, lost)) return null;
  // Keep the cluster's attributes, because tags, the ACL and the lock may have changed since the backup.
  const object = restoredFormOf({ ...saved, file: savedFormOf(lost), version: savedVersionOf(lost) });
  return { file: object, expected: etagOf(lost) };
}

/** Returns `bucket/key` for an object, `bucket/` for bucket settings, and "" for all other lines. */
function pathOf(saved: Saved | SavedHistory): string {
  if (saved.kind === "history") return `${saved.bucket}/${saved.name}`;
  if (saved.kind === "bucket") return `${saved.bucket}/`;
  return saved.kind === "current" ? `${saved.file.bucket}/${saved.file.name}` : "";
}
