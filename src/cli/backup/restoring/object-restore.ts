/** Restores the objects of a state one by one. It walks through the state and the cluster's listing side by side. */

import type { RestoreLine } from "../../../api/schemas/backup.ts";
import { messageOf } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { isPublicBucket } from "../../../model/buckets/settings.ts";
import { etagOf } from "../../../model/metadata/object-version.ts";
import type { Losses } from "../cluster-lists.ts";
import { hasData, hashesIn, type SavedObject, sizeOf } from "../lines.ts";
import type { Listed, ListedObject } from "../listing.ts";
import { currentObjectsIn } from "../listing.ts";
import type { AccessGuard } from "./access-guard.ts";
import type { AccessLimit, VersionRole } from "./access-limit.ts";
import { hasSameContent, hasSameHash, isReencrypted, isSame } from "./comparison.ts";
import type { CurrentSettings } from "./current-settings.ts";
import { ListingCursor, savedFormOf, savedVersionOf } from "./listed-objects.ts";
import { ObjectAccess } from "./object-access.ts";
import type { Outcome, RestoreRun } from "./restore-run.ts";
import type { SavedAccess } from "./saved-access.ts";
import { type ListedHistory, listedHistories, restoredFormOf, restoreVersions, type SavedHistory } from "./versions.ts";

export interface ObjectSources {
  readonly saved: SavedAccess;
  /** The cluster's listing from before the restore. */
  readonly metadata: AsyncIterable<Listed>;
  readonly cluster: CurrentSettings;
  readonly lost: Losses;
  readonly limit: AccessLimit | undefined;
  readonly guard: AccessGuard;
}

/** Work that may run beside that of other steps. */
export interface Step {
  readonly run: () => Promise<Outcome | readonly Outcome[]>;
  readonly sizeBytes?: number | undefined;
}

export class ObjectRestore {
  private readonly run: RestoreRun;
  private readonly sources: ObjectSources;
  private readonly currentObjects: ListingCursor;
  private readonly histories: ListingCursor<ListedHistory>;
  /** The ids of lost versions whose object the snapshot has. */
  private readonly lostSeen = new Set<string>();

  constructor(run: RestoreRun, sources: ObjectSources) {
    this.run = run;
    this.sources = sources;
    this.currentObjects = new ListingCursor(currentObjectsIn(sources.metadata));
    this.histories = new ListingCursor(listedHistories(sources.metadata));
  }

  /** Calls must come one at a time, in the order of buckets and object keys. */
  async stepFor(saved: SavedObject | SavedHistory): Promise<Step> {
    const lines = saved.kind === "history" ? saved.lines : [saved];
    const access = await this.accessOf(saved);
    const run = async () => {
      const ofAcls = this.run.options.rollbackAccess ? await access.rollBack(lines) : [];
      const outcomes =
        saved.kind === "history" ? await this.restoreHistory(saved, access) : [await this.restoreObject(saved, access)];
      return [...ofAcls, ...withoutUnchanged(outcomes, ofAcls.length)];
    };
    return { run, sizeBytes: lines.reduce((max, line) => Math.max(max, hasData(line) ? sizeOf(line) : 0), 0) };
  }

  /** Call it after a whole state is restored. */
  reportUnsavedLosses(): void {
    const count = this.sources.lost.count - this.lostSeen.size;
    if (count <= 0) return;
    const objects = formatCount(count, "lost or unavailable object");
    this.run.addProblem(`the snapshot lacks ${objects}; "cask lost" lists them`, count);
  }

  private async accessOf(saved: SavedObject | SavedHistory): Promise<ObjectAccess> {
    const { cluster, limit, guard } = this.sources;
    const location = saved.kind === "history" ? saved : saved.file;
    const listed = await this.currentObjects.find(location);
    const isExpired = listed && cluster.expiryOf({ ...listed, modifiedMs: listed.details.modifiedMs }) <= this.nowMs;
    const versions = saved.kind === "history" ? ((await this.histories.find(location))?.versions ?? []) : [];
    const aclLimit = await limit?.aclsOf(location);
    const isInPublicBucket = () => isPublicBucket(cluster.get(location.bucket), location.bucket);
    const current = isExpired ? null : listed;
    return new ObjectAccess(this.run, { versions, current, aclLimit, guard, isInPublicBucket });
  }

  private restoreHistory(saved: SavedHistory, access: ObjectAccess): Promise<Outcome[]> {
    const { run } = this;
    const path = `${saved.bucket}/${saved.name}`;
    const currentId = saved.lines.find(({ kind }) => kind === "current")?.id;
    return restoreVersions(saved, {
      present: access.present,
      settings: this.sources.cluster.get(saved.bucket),
      mayHide: access.current === null || run.options.replace === true,
      isExpired: (object) => this.isDue(object),
      isLost: (id) => this.noteIfLost(id),
      onUnfit: (setting) => {
        if (!run.isFirstMention("missing setting", saved.bucket)) return;
        run.addProblem(
          `${saved.bucket} has no ${setting}, so versions or locks are left out: enable it, and repeat this`,
        );
      },
      onOlderCurrent: (description) => run.note(`${path}: the latest version can't be restored, so ${description}`),
      restoreCurrent: (object, isPlaced) => this.restoreObject(object, access, isPlaced),
      send: (line, hashes, id) => {
        const version = { id, isCurrent: id === currentId };
        return this.send({ what: `${path} (version ${id})`, line, hashes, version }, access);
      },
      sendAgain: async (line) => run.isDry || run.sender.sendLine(line),
    });
  }

  /**
   * Restores the current version of an object, unless the cluster has the same or a newer one. `isPlaced` says that
   * this restore has just made the saved version the latest one, with its original time.
   */
  private async restoreObject(saved: SavedObject, access: ObjectAccess, isPlaced = false): Promise<Outcome> {
    const { run } = this;
    const { replace, expired } = run.options;
    const { current } = access;
    const path = pathOf(saved);
    const isExpired = this.isDue(saved);
    const needsRenewal = isExpired && expired;
    const isKnownLost = current !== null && this.noteIfLost(current.id);
    const isAlike =
      current !== null && (hasSameContent(saved, current) || (needsRenewal && hasSameHash(saved, current)));
    const bytes = isAlike && !isKnownLost ? await access.compareWithCurrent(saved) : "different";
    const isLost = isKnownLost || bytes === "unreadable";
    if (current && isLost && !replace) {
      const repair = repairLineFor(saved, current);
      if (repair) return run.attempt(path, () => run.sender.sendLine(repair, hashesIn(saved)));
    }

    const hasSavedBytes = current !== null && bytes === "same";
    const isThere = hasSavedBytes && isRestoredAs(saved, current, access);
    if (isThere && !needsRenewal) return "unchanged";
    if (hasSavedBytes && needsRenewal && this.isRenewedAs(saved, current, access)) return "unchanged";

    const hasNewer = current !== null && !isThere && current.details.modifiedMs >= saved.file.modifiedMs;
    if (hasNewer && !replace) {
      if (!isLost) return "newer";
      return run.failure(
        path,
        "it is lost or unavailable, and the snapshot has an older version; --replace restores that",
      );
    }
    if (isExpired && !expired) {
      run.note(`would expire at once: ${path}`);
      return "expired";
    }
    const wanted = isExpired ? renewed(saved, this.nowMs) : saved;
    if (isExpired && this.isDue(wanted)) {
      return run.failure(path, "a lifecycle rule with a date would delete it again; remove the rule, and repeat this");
    }
    if (!this.reserveRoom(wanted, current)) return "problems";
    const outcome = await this.makeCurrent(wanted, access, isPlaced);
    return outcome === "restored" && run.options.rollbackAccess ? access.dropInheritedAcl(wanted) : outcome;
  }

  /** Whether an earlier restore has brought back the expired object as a new one, which has not expired in turn. */
  private isRenewedAs(saved: SavedObject, current: ListedObject, access: ObjectAccess): boolean {
    const earlier = renewed(saved, current.details.modifiedMs);
    return !this.isDue(earlier) && isRestoredAs(earlier, current, access);
  }

  /**
   * Returns false if the object would exceed a `max_bytes` that is lower than the state's own. The bucket would then
   * evict what is restored, or objects that are in no backup.
   */
  private reserveRoom(saved: SavedObject, replaced: ListedObject | null): boolean {
    const { run } = this;
    const { cluster } = this.sources;
    const { bucket, name } = saved.file;
    const { maxBytes } = cluster.get(bucket);
    const savedMaxBytes = this.sources.saved.buckets.get(bucket)?.maxBytes ?? Number.POSITIVE_INFINITY;
    if (maxBytes === null || maxBytes >= savedMaxBytes) return true;
    if (cluster.reserve(bucket, sizeOf(saved) - (replaced?.sizeBytes ?? 0))) return true;
    if (run.isFirstMention("max_bytes", bucket)) {
      const reason = `objects such as ${name} are left out, because its max_bytes ${maxBytes} would evict them or others`;
      run.failure(bucket, `${reason}; raise or remove max_bytes, and repeat this`);
    }
    return false;
  }

  /**
   * Without `replace`, the write is conditional, because an object that was uploaded since the listing is newer too.
   */
  private async makeCurrent(saved: SavedObject, access: ObjectAccess, isPlaced: boolean): Promise<Outcome> {
    const { current } = access;
    const send = (expected: string | undefined, detail = "") => {
      const line = { file: restoredFormOf(saved), expected };
      const version = { id: saved.id, isCurrent: true };
      return this.send({ what: pathOf(saved), detail, line, hashes: hashesIn(saved), version }, access);
    };
    const detail = current ? ", in place of the current object" : "";
    if (this.run.options.replace) return send(undefined, detail);
    if (isPlaced) {
      // The placed version stays current until a worker applies the lifecycle rule, so expect its ETag first.
      const outcome = await send(saved.file.etag ?? saved.file.sha1);
      if (outcome !== "newer") return outcome;
    }
    return send(current ? etagOf(current) : "absent", detail);
  }

  private async send({ what, detail, line, hashes, version }: Sending, access: ObjectAccess): Promise<Outcome> {
    const { run } = this;
    let safe = line;
    try {
      if ("file" in line) safe = { ...line, file: access.protect(line.file, version) };
    } catch (error) {
      return run.failure(what, messageOf(error));
    }
    return run.attempt(what, () => run.sender.sendLine(safe, hashes), detail);
  }

  /** Returns whether the bytes of a version are lost, and counts it. */
  private noteIfLost(id: string): boolean {
    if (this.sources.lost.has(id)) this.lostSeen.add(id);
    return this.lostSeen.has(id);
  }

  /** Whether its own expiry, a `ttl` or a lifecycle rule would delete the object at once. */
  private isDue(saved: SavedObject): boolean {
    return this.sources.cluster.endOf(saved) <= this.nowMs;
  }

  private get nowMs(): number {
    return this.run.clock.wallMs();
  }
}

/** Drops up to `count` outcomes "unchanged", so that a version whose ACL has changed is not counted twice. */
function withoutUnchanged(outcomes: readonly Outcome[], count: number): Outcome[] {
  const unchanged = outcomes.filter((outcome) => outcome === "unchanged");
  const others = outcomes.filter((outcome) => outcome !== "unchanged");
  return [...others, ...unchanged.slice(count)];
}

interface Sending {
  readonly what: string;
  /** What a dry run adds to `what`. */
  readonly detail?: string;
  readonly line: RestoreLine;
  readonly hashes: readonly string[];
  readonly version: VersionRole;
}

/**
 * Whether the cluster has the object as it was saved, or with the stricter ACL that an earlier run has given it, which
 * is named.
 */
function isRestoredAs(saved: SavedObject, current: ListedObject, access: ObjectAccess): boolean {
  if (isSame(saved, current)) return true;
  const acl = access.aclFor(restoredFormOf(saved), { id: saved.id, isCurrent: true });
  const isStricter = acl !== saved.file.acl && isSame({ ...saved, file: { ...saved.file, acl } }, current);
  if (isStricter) access.noteStricterAcl(saved.file, acl);
  return isStricter;
}

/** Returns an expired object as if it were uploaded at this time. */
function renewed(saved: SavedObject, modifiedMs: number): SavedObject {
  return { ...saved, file: { ...saved.file, expiresMs: null, modifiedMs } };
}

/** Returns the request that gives a lost version its data back, or null if the snapshot has another upload. */
function repairLineFor(saved: SavedObject, lost: ListedObject): RestoreLine | null {
  if (isReencrypted(saved, lost)) return { lost: lost.id, saved: restoredFormOf(saved) };
  if (!hasSameContent(saved, lost)) return null;
  // Keep the cluster's attributes, because tags, the ACL and the lock may have changed since the backup.
  const object = restoredFormOf({ ...saved, file: savedFormOf(lost), version: savedVersionOf(lost) });
  return { file: object, expected: etagOf(lost) };
}

function pathOf({ file }: SavedObject): string {
  return `${file.bucket}/${file.name}`;
}
