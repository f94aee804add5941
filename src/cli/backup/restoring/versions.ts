import type { RestoreLine } from "../../../api/schemas/backup.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { decodePublication } from "../../../model/metadata/store/format/codec.ts";
import { compareOrders, stemOf } from "../../../model/metadata/store/order.ts";
import type { RestoredObject, RestoredVersion } from "../../../model/objects/restore.ts";
import {
  hashesIn,
  isVersion,
  type Saved,
  type SavedData,
  type SavedMarker,
  type SavedNoncurrent,
  type SavedObject,
  type SavedVersion,
  type VersionState,
} from "../lines.ts";
import { isListedVersion, type Listed, type ListedObject } from "../listing.ts";
import type { Outcome } from "./restore-run.ts";

type HistoryLine = SavedVersion & { readonly version: VersionState };

/** The snapshot's lines for one object key in a versioned bucket, the latest first. */
export interface SavedHistory {
  readonly kind: "history";
  readonly bucket: string;
  readonly name: string;
  readonly lines: HistoryLine[];
}

type Ungrouped = Exclude<Saved, SavedNoncurrent | SavedMarker>;

function isInHistory(line: Saved): line is HistoryLine {
  return isVersion(line) && line.version !== undefined;
}

/** Groups the lines of each versioned object, and passes all other lines through. */
export async function* groupedByObject(snapshot: AsyncIterable<Saved>): AsyncGenerator<Ungrouped | SavedHistory> {
  let open: SavedHistory | undefined;
  for await (const saved of snapshot) {
    const location = isInHistory(saved) ? saved.file : undefined;
    if (open && (open.bucket !== location?.bucket || open.name !== location.name)) {
      yield open;
      open = undefined;
    }
    if (isInHistory(saved)) {
      open ??= { kind: "history", bucket: saved.file.bucket, name: saved.file.name, lines: [] };
      open.lines.push(saved);
    } else yield saved as Ungrouped;
  }
  if (open) yield open;
}

/** The cluster's versions of one object key, the latest first. */
export interface ListedHistory {
  readonly bucket: string;
  readonly name: string;
  readonly versions: ListedObject[];
}

/** Groups the cluster's listing into one line for each object key, for `ListingCursor`. */
export async function* listedHistories(lines: AsyncIterable<Listed>): AsyncGenerator<ListedHistory> {
  let object: ListedHistory | undefined;
  for await (const line of lines) {
    if (!isListedVersion(line)) continue;
    const version = line.file;
    if (object?.bucket !== version.bucket || object.name !== version.name) {
      if (object) yield object;
      object = { bucket: version.bucket, name: version.name, versions: [] };
    }
    object.versions.push(version);
  }
  if (object) yield object;
}

/** The versions that an object has in the cluster before the restore. */
export class PresentVersions {
  private readonly byStem: ReadonlyMap<string, ListedObject>;
  private readonly latest: ListedObject | undefined;
  private readonly hasNull: boolean;

  constructor(versions: readonly ListedObject[] = []) {
    this.byStem = new Map(versions.map((version) => [stemOf(version.id), version]));
    this.latest = versions[0];
    this.hasNull = versions.some(({ details }) => !details.isVersioned);
  }

  /** Returns a saved version as the cluster has it. Its id may end differently there. */
  find({ id }: Pick<SavedNoncurrent, "id">): ListedObject | undefined {
    return this.byStem.get(stemOf(id));
  }

  isLatest(saved: Pick<SavedNoncurrent, "id">): boolean {
    return this.latest !== undefined && this.latest.id === this.find(saved)?.id;
  }

  /** Whether the cluster's null version excludes the saved one. An object can have only one. */
  supersede({ version }: Pick<SavedNoncurrent, "version">): boolean {
    return this.hasNull && !version.isVersioned;
  }

  /** Whether the saved version would become the object's latest one. */
  areBelow({ id, version }: Pick<SavedNoncurrent, "id" | "version">): boolean {
    const { latest } = this;
    if (!latest) return true;
    const saved = { id, publication: decodePublication(id, version) };
    const present = { id: latest.id, publication: decodePublication(latest.id, latest.details) };
    return present.publication.atMs <= saved.publication.atMs && compareOrders(saved, present) > 0;
  }
}

export interface VersionsRestore {
  readonly present: PresentVersions;
  readonly settings: Pick<BucketSettings, "versioning" | "objectLock" | "lifecycle">;
  /** Whether a delete marker may become the latest version. */
  readonly mayHide: boolean;
  readonly isExpired: (object: SavedObject) => boolean;
  /** Whether the bytes of a version are lost. */
  readonly isLost: (id: string) => boolean;
  /** Called with the missing bucket setting if versions or locks must be left out. */
  readonly onUnfit: (setting: string) => void;
  /** Called with what readers get, if an older version is current because the latest one could not be restored. */
  readonly onOlderCurrent: (description: string) => void;
  /**
   * Decides as in an unversioned bucket whether the saved object must become current, and if so adds it as a new
   * version. `isPlaced` says that this restore has just made it the latest version, so the write expects its ETag.
   */
  readonly restoreCurrent: (saved: SavedObject, isPlaced?: boolean) => Promise<Outcome>;
  readonly send: (line: RestoreLine, hashes: readonly string[], id: string) => Promise<Outcome>;
  /** Sends a line again without counting it. Does nothing in a dry run. */
  readonly sendAgain: (line: RestoreLine) => Promise<unknown>;
}

/**
 * Restores the saved versions of one object key into a bucket that clients may be using.
 *
 * Each version keeps its original order, so it takes its old place in the history, below whatever clients have written
 * since. Whichever version is the latest one here is what readers get, and that makes three things hazardous:
 *
 * - An older version that arrives alone is current, although it was overwritten or deleted. So the latest one is sent
 *   first, and a restore that ends early has left out only history. If the latest one is damaged, the history is
 *   restored nevertheless, and the operator is told which version readers get.
 * - A saved delete marker that lands on top would hide an object that clients can read. Unless `mayHide` allows that,
 *   it is left out.
 * - A lifecycle rule may remove a restored delete marker before the versions below it arrive. See `cover`.
 */
export async function restoreVersions({ lines }: SavedHistory, restoring: VersionsRestore): Promise<Outcome[]> {
  const { present, settings, mayHide, onUnfit, restoreCurrent, send } = restoring;
  const latest = lines[0] as HistoryLine;
  const isLocked = lines.some(({ version }) => version.retention || version.legalHold);
  // A bucket without versioning would let each old version overwrite the object. One without object lock would hold a
  // history whose locks protect nothing. Either gets only the current version, and the operator is told which setting
  // it lacks.
  if (!settings.versioning || (isLocked && !settings.objectLock)) {
    if (isLocked || lines.length > 1) onUnfit(isLocked ? "object lock" : "versioning");
    return latest.kind === "current"
      ? [await restoreCurrent({ kind: "current", file: latest.file, id: latest.id, contents: latest.contents })]
      : [];
  }
  const outcomes: Outcome[] = [];
  let hasRestoredLater = false;
  let isRepaired = false;
  /**
   * The latest delete marker, which is sent along with each older version. A lifecycle rule removes a marker that has
   * no versions below it, and the next restored version would then bring the deleted object back.
   */
  let cover: RestoredVersion | undefined;
  for (const saved of lines) {
    const line = lineOf(saved);
    const isMarker = saved.kind === "deleteMarker";
    const hidesObject = isMarker && !mayHide && !hasRestoredLater && present.areBelow(saved);
    const id = present.find(saved)?.id;
    // The cluster lists this version, but no longer has its bytes. Being listed must not pass for being restored.
    if (id !== undefined && restoring.isLost(id)) {
      outcomes.push(
        await send({ lost: id, ...(!isMarker && { saved: restoredFormOf(saved) }) }, hashesIn(saved), saved.id),
      );
      isRepaired ||= saved === latest;
      continue;
    }
    if (id !== undefined) outcomes.push("unchanged");
    else if (hidesObject || present.supersede(saved)) outcomes.push("newer");
    else outcomes.push(await send(cover && !isMarker ? { ...line, cover } : line, hashesIn(saved), saved.id));
    if (saved === latest && isMarker && settings.lifecycle && outcomes[0] !== "newer") cover = line.version;
    hasRestoredLater ||= outcomes.at(-1) === "restored";
  }
  const older = outcomes[0] === "problems" ? currentInstead(lines, outcomes, present) : undefined;
  if (older) restoring.onOlderCurrent(describeCurrent(older));
  return finishLatest(lines, { outcomes, isRepaired }, restoring);
}

/**
 * Returns the saved version that is the latest one in the cluster, unless that is the latest saved one or a newer one.
 */
function currentInstead(lines: SavedHistory["lines"], outcomes: readonly Outcome[], present: PresentVersions) {
  const isOnTop = (saved: HistoryLine, index: number) =>
    outcomes[index] === "restored" ? present.areBelow(saved) : present.isLatest(saved);
  const top = lines.find(isOnTop);
  return top === lines[0] ? undefined : top;
}

function describeCurrent(saved: HistoryLine): string {
  if (saved.kind === "deleteMarker") return `an older delete marker (version ${saved.id}) hides the object`;
  return `readers get the older version of ${new Date(saved.file.modifiedMs).toISOString()} (version ${saved.id})`;
}

interface RestoredHistory {
  /** The outcome of each saved version, the latest first. */
  readonly outcomes: Outcome[];
  /** Whether the latest saved version had lost its data, and was sent again. */
  readonly isRepaired: boolean;
}

/**
 * Once the history is back, makes the latest saved version take effect where it should. Returns the final outcomes.
 *
 * A version that has returned to its old place is not always what readers get. It may lie below a later version or
 * delete marker, or be so old that a lifecycle rule expires it at once. In those cases `restoreCurrent` decides whether
 * the saved object must be added again as a new version. Without `--replace`, it skips an object that is newer, and
 * makes its write conditional on the ETag that it expects, so a client's write in between wins. A delete marker that is
 * sent again keeps its old place, below anything newer.
 */
async function finishLatest(
  lines: SavedHistory["lines"],
  { outcomes, isRepaired }: RestoredHistory,
  restoring: VersionsRestore,
): Promise<Outcome[]> {
  const { present, settings, isExpired, restoreCurrent } = restoring;
  const latest = lines[0] as HistoryLine;
  const [latestOutcome] = outcomes;
  if (latest.kind !== "current") {
    // A lifecycle rule may have ended the marker while it was alone.
    const mayBeEnded =
      latestOutcome === "restored" && settings.lifecycle && lines.length > 1 && latest.kind === "deleteMarker";
    if (mayBeEnded) await restoring.sendAgain(lineOf(latest));
    return outcomes;
  }
  if (isRepaired && present.isLatest(latest)) return outcomes;
  const isPlaced = latestOutcome === "restored" && present.areBelow(latest);
  if ((isPlaced && !isExpired(latest)) || latestOutcome === "problems") return outcomes;
  // If the latest version was not written above, the outcome of this attempt replaces the one that it had.
  const others = latestOutcome === "restored" ? outcomes : outcomes.slice(1);
  return [await restoreCurrent(latest, isPlaced), ...others];
}

export function restoredFormOf({ file, contents, version }: SavedData): RestoredObject {
  const { retention, legalHold } = version ?? {};
  return { ...file, retention, legalHold, partBytes: contents.map(([, sizeBytes]) => sizeBytes) };
}

function lineOf(saved: HistoryLine): Extract<RestoreLine, { readonly version: unknown }> {
  const { shownMs, timesMs, order, isVersioned, foreignId } = saved.version;
  const version = { id: saved.id, shownMs, timesMs, order, isVersioned, foreignId };
  return saved.kind === "deleteMarker" ? { marker: saved.file, version } : { file: restoredFormOf(saved), version };
}
