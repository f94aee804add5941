import { isDeepStrictEqual } from "node:util";
import type { PruningState, RoundResult, Unsent } from "../../../api/schemas/continuous-backup.ts";
import type { Cask } from "../../../client/cask-on-node.ts";
import { type BackupSetting, targetLabel } from "../../../config/backup-setting.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { RateLimit } from "../../../core/async/rate-limit.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import { formatBytes, formatCount } from "../../../core/format.ts";
import { DAY_MS } from "../../../core/limits.ts";
import { quoted, quotedPath } from "../../../core/printable.ts";
import { backUp } from "../back-up.ts";
import { Backlog } from "../backlog.ts";
import { writeFormatMarker } from "../changes/change-file.ts";
import { isOvertaken, mustGiveWay, SecondWriterFound } from "../changes/second-writer.ts";
import { fetchClusterInfo } from "../cluster-info.ts";
import { KeyFileLost } from "../encryption/unlock.ts";
import { erasureMarksIn, precedesErasure } from "../erasure-marks.ts";
import { BLOBS_MARKER, FORMAT_MARKER, SNAPSHOTS, snapshotMs } from "../snapshot.ts";
import { type CatalogEntry, readCatalog, snapshotsOf } from "../snapshots/catalog.ts";
import { describeRollbacks, lastLoss, lastSecondWriterReport, SECOND_WRITER } from "../snapshots/losses.ts";
import { findOwnCluster } from "../snapshots/own-cluster.ts";
import { describeRunningRelative } from "../snapshots/relatives.ts";
import { isTargetFull, withAdviceIfFull } from "../targets/full-target.ts";
import { assertIntended } from "../targets/new-target.ts";
import { SharedTarget } from "../targets/shared-target.ts";
import type { Target } from "../targets/target.ts";
import { BlobWriter } from "./blob-writer.ts";
import { ChangeWriter, type RoundContext } from "./change-writer.ts";
import { Chore } from "./chore.ts";
import { Pruner } from "./pruner.ts";

const HOUR_MS = 3_600_000;
/** The first partial snapshot is repeated this soon, before a brief fault makes the backup overdue. */
const FIRST_RETRY_MS = 5 * 60_000;
/** A round logs only this many unreadable objects, because each round meets them again. */
const NOTED_PROBLEMS_COUNT = 3;

export interface RoundsOptions {
  readonly cask: Cask;
  readonly setting: BackupSetting;
  /** Called again after a failed round, because a folder may have been remounted. */
  readonly openTarget: () => Target;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly onNote: (text: string) => void;
}

interface Round extends RoundContext {
  /** The ids of the cluster's volumes. */
  readonly volumes: readonly string[];
  /** See `ClusterInfo`. */
  readonly backupsEnded: string | undefined;
}

/** The snapshots in the target, as the last listing showed them. */
interface Inventory {
  readonly paths: ReadonlySet<string>;
  readonly hasFormatMarker: boolean;
  readonly catalog: readonly CatalogEntry[];
  /** Those of this cluster, the oldest first. */
  readonly own: readonly CatalogEntry[];
  /** Continues the newest of them, unless that has no position or precedes an erasure. */
  readonly writer: ChangeWriter | undefined;
}

/** The outcome of saving the changes since a snapshot. */
type CatchUp =
  /** `hasData`: whether it has saved any version or blob. */
  | { readonly state: "complete"; readonly hasData: boolean; readonly savedUntilMs: number }
  /** All but some unreadable objects are saved. */
  | { readonly state: "incomplete"; readonly problem: string }
  /** No changes can be saved without a new snapshot. */
  | { readonly state: "blocked"; readonly problem: string; readonly seesSecondWriter?: boolean };

/**
 * The rounds of a continuous backup. Each saves the changes and new blobs, and starts a snapshot or pruning if that is
 * due.
 */
export class Rounds {
  private readonly roundBacklog = new Backlog();
  private readonly options: RoundsOptions;
  private readonly rate: RateLimit;
  private target: Target | undefined;
  private inventory: Inventory | undefined;
  private hasLoggedKeyFile = false;
  private readonly shared = new SharedTarget();
  private readonly blobs = new BlobWriter();
  /** Limits the snapshots that an expired position forces. */
  private readonly forcedSnapshots = new Chore();
  private readonly dailySnapshots = new Chore();
  private readonly pruner: Pruner;
  /** Set if the last round has listed the snapshots, and found nothing to save. See `ClusterInfo.backupsEnded`. */
  private quietSince: string | undefined;

  constructor(options: RoundsOptions) {
    this.options = options;
    this.rate = new RateLimit(options.setting.bytesPerSecond, options.clock);
    this.pruner = new Pruner({ ...options.setting, acceptAdvice: () => this.acceptAdvice() });
  }

  /** What is still to send, or what the last round left when it failed. */
  get backlog(): Unsent {
    const { bytes, blobs } = this.blobs.backlog;
    return { bytes: bytes + this.roundBacklog.bytes, blobs: blobs + this.roundBacklog.blobs };
  }

  /** Runs one round. `RoundRequest` explains the arguments. Rejects if the target or the cluster fails. */
  async run(isNewTarget: boolean, pruning?: PruningState): Promise<RoundResult> {
    this.pruner.resume(pruning);
    const { cask, signal, onNote, openTarget } = this.options;
    const { clock, volumes, backupsEnded } = await fetchClusterInfo(cask, this.options.clock);
    this.target ??= openTarget();
    const { target, shared, rate, roundBacklog: backlog } = this;
    let problems = 0;
    const onProblem = (problem: string) => {
      if (++problems <= NOTED_PROBLEMS_COUNT) onNote(`could not save ${problem}`);
    };
    try {
      return await this.runWith(
        { cask, target, shared, backlog, clock, volumes, backupsEnded, rate, signal, onNote, onProblem },
        isNewTarget,
      );
    } catch (error) {
      this.target = undefined;
      // The first round after an outage must not fail with an error from its beginning.
      this.blobs.dismissFailure();
      throw error instanceof KeyFileLost ? this.rescueKeyFile(error) : withAdviceIfFull(error, "keep=");
    }
  }

  /**
   * This process may have the last copy of a lost key file, so it logs the text, which is useless without the password.
   * It does not write the file back: the target may be an unmounted disk, or may hide a newer key file behind a
   * false 404.
   */
  private rescueKeyFile(error: KeyFileLost): CaskError {
    if (error.text !== undefined) {
      this.options.onNote(`the target's key file is gone. Its text was: ${error.text.trim()}`);
      this.hasLoggedKeyFile = true;
    }
    if (!this.hasLoggedKeyFile) return error;
    return new CaskError(error.code, `${error.message}. The log of the node that runs the backup has a copy`, error);
  }

  /** Resolves when the work that rounds have left running has ended. */
  async choresEnded(): Promise<void> {
    const chores = [this.dailySnapshots, this.pruner.chore, this.blobs.searches, this.blobs.sending];
    await Promise.all(chores.map(({ running }) => running));
  }

  private async runWith(round: Round, isNewTarget: boolean): Promise<RoundResult> {
    // A chore that ends during this round outdates its inventory, so no other one may start from that.
    const isBusy = Boolean(this.dailySnapshots.running ?? this.pruner.chore.running);
    this.releaseReservations();
    let startedMs = round.clock.wallMs();
    const unchanged = await this.inventoryIfQuiet(round);
    let inventory = unchanged ?? (await this.takeInventory(round));
    this.assertMayWrite(inventory, isNewTarget);
    if (await mustGiveWay(round.cask, inventory.own)) {
      throw new CaskError("PRECONDITION_FAILED", `nothing is saved, because ${this.secondWriterAdvice()}`);
    }
    let catchUp: CatchUp;
    try {
      // Changes come first, so that they are safe while a snapshot takes long, and if it fails.
      catchUp = await this.catchUp(round, inventory, startedMs, { isUnchanged: unchanged !== undefined });
      if (!isBusy && (await this.makeSnapshotIfDue(round, inventory, catchUp))) {
        startedMs = round.clock.wallMs();
        inventory = await this.takeInventory(round);
        catchUp = await this.catchUp(round, inventory, startedMs);
      }
    } catch (error) {
      if (!isBusy && hasCode(error, "STORAGE_FAILED")) await this.makeRoom(round, inventory, error);
      throw error;
    }
    this.roundBacklog.bytes = 0;
    const isQuiet = catchUp.state === "complete" && !catchUp.hasData && !this.blobs.needsReservations;
    if (isQuiet && !unchanged) this.quietSince = round.backupsEnded;
    const isUnfinished = catchUp.state !== "complete" || this.blobs.isUnfinished;
    if (!isBusy) await this.pruneIfDue(round, inventory, { keepsUnnamed: isUnfinished });
    const choreProblem = this.dailySnapshots.problem ?? this.blobs.problem;
    const failure = catchUp.state === "complete" ? choreProblem : catchUp.problem;
    // A loss may be reported for weeks, so it must not hide a failure.
    const loss = this.lossIn(inventory);
    const nowMs = round.clock.wallMs();
    const relative = describeRunningRelative(inventory.catalog, inventory.own, nowMs);
    const problems = [failure, loss, relative, this.pruner.warning(nowMs)].filter((problem) => problem !== null);
    return {
      savedUntilMs: catchUp.state === "complete" ? catchUp.savedUntilMs : null,
      blobsSavedUntilMs: this.blobs.savedUntilMs,
      snapshotMs: completeSnapshotMs(inventory),
      problem: problems.join(". Also, ") || null,
      hasLoss: loss !== null,
      pruning: this.pruner.report(),
    };
  }

  /** Must be called only while no change file is being written. */
  private releaseReservations(): void {
    if (!this.pruner.chore.running && !this.blobs.needsReservations) this.shared.releaseAll();
  }

  /**
   * An idle round sends the target one request. A second writer may show among the snapshots or among the change files,
   * so idle rounds list the two in turns. Returns the last inventory if it is the turn of the change files, and if
   * neither they nor the cluster have anything new.
   */
  private async inventoryIfQuiet(round: Round): Promise<Inventory | undefined> {
    const { inventory, quietSince } = this;
    this.quietSince = undefined;
    if (!inventory?.writer || quietSince === undefined || quietSince !== round.backupsEnded) return undefined;
    if (this.isSnapshotOutdated(round, inventory)) return undefined;
    return (await inventory.writer.isUpToDate(round)) ? inventory : undefined;
  }

  private isSnapshotOutdated({ clock }: Round, { own }: Inventory): boolean {
    return isOutdated(own, clock.wallMs() + this.options.setting.everyMs / 2);
  }

  /** Costs one request, or two for an encrypted target, unless somebody has added or removed a snapshot. */
  private async takeInventory({ cask, target, volumes }: Round): Promise<Inventory> {
    const listed = await listSnapshotFolder(target);
    if (this.inventory?.writer && isDeepStrictEqual(listed.paths, this.inventory.paths))
      return { ...this.inventory, ...listed };

    const marks = erasureMarksIn(listed.paths);
    const hasNewErasure = !isDeepStrictEqual(marks, erasureMarksIn(this.inventory?.paths ?? []));
    const former = hasNewErasure ? undefined : this.inventory;
    this.inventory = undefined;
    const catalog = await readCatalog(target, undefined, former?.catalog);
    if (catalog.length === 0) await assertIntended(target, this.options.setting.target);
    // A snapshot that can't be read now, or that a later release wrote, may be the one that a restore would choose.
    const unknown = catalog.at(-1)?.error;
    if (unknown && unknown.code !== "CORRUPT") throw unknown;
    const cluster = await findOwnCluster({ cask, volumes }, catalog);
    const own = snapshotsOf(cluster, catalog);
    const newest = own.at(-1);
    const isSameSnapshot = newest?.name === former?.own.at(-1)?.name;
    const writer = isSameSnapshot ? former?.writer : writerFor(newest, marks);
    const inventory = { ...listed, catalog, own, writer };
    if (!catalog.some(({ error }) => error?.code === "STORAGE_FAILED")) this.inventory = inventory;
    return inventory;
  }

  /**
   * A server that has lost its disks, or a test cluster with production's settings, must not add its state to the
   * backup. And an empty target that had a backup before is probably a disk that is not mounted.
   *
   * A restore is advised only to a cluster that has never saved anything here. In any other, it would bring back
   * removed access keys and deleted objects. Disks from a copy that is older than all snapshots need one, but only the
   * operator can tell them from a cluster whose newer snapshots are gone.
   */
  private assertMayWrite({ hasFormatMarker, catalog, own }: Inventory, isNewTarget: boolean): void {
    const isEmpty = catalog.length === 0 && !hasFormatMarker;
    if (own.length > 0 || (isEmpty && isNewTarget)) return;
    const mayReplaceOther = isNewTarget && catalog.some(({ error }) => !error);
    const reason = mayReplaceOther
      ? `the target has the backup of another cluster, or of lost disks. If this cluster replaces that one, run "${this.command("restore")} --keys". To continue the backup from this cluster afterwards`
      : "this cluster's snapshots are gone from the target, or damaged. Mount its disk or bring them back. If instead this cluster's disks are an old copy, first see \"If the backup is newer than the cluster\" in docs/backup-reference.md. To start a new backup";
    throw new CaskError(
      "PRECONDITION_FAILED",
      `nothing is saved, because ${reason}, run "${this.command("backup")}" once${this.neededVariables()}`,
    );
  }

  /** Blobs are saved as of the same time as the changes, so that one `--at` finds both. */
  private async catchUp(
    round: Round,
    inventory: Inventory,
    startedMs: number,
    { isUnchanged = false } = {},
  ): Promise<CatchUp> {
    const changes: CatchUp = isUnchanged
      ? { state: "complete", hasData: false, savedUntilMs: startedMs }
      : await this.saveChanges(round, inventory, startedMs);
    const newest = inventory.own.at(-1);
    if (!newest) return changes;
    const isComplete = changes.state === "complete";
    // On a busy link, this may be the only moment at which no blobs are being sent.
    this.releaseReservations();
    const hasBlobs = await this.blobs.save(round, newest, isComplete ? changes.savedUntilMs : startedMs);
    return isComplete && hasBlobs ? { ...changes, hasData: true } : changes;
  }

  private async saveChanges(round: Round, inventory: Inventory, startedMs: number): Promise<CatchUp> {
    const { hasFormatMarker, own, writer } = inventory;
    const newest = own.at(-1);
    if (!newest || !writer) return { state: "blocked", problem: "it needs a new snapshot" };
    if (!hasFormatMarker) await writeFormatMarker(round.target);
    try {
      const { unreadable, hasVersions, listedMs } = await writer.save(round);
      const lacking = unreadable || newest.unreadable;
      if (!lacking) {
        const savedUntilMs = (await confirmedTime(round, inventory, listedMs)) ?? startedMs;
        return { state: "complete", hasData: hasVersions, savedUntilMs };
      }
      const advice = `Restore or delete what "cask lost" lists. The next attempt is ${newest.unreadable ? "within an hour" : "in the next round"}`;
      return { state: "incomplete", problem: `${formatCount(lacking, "object")} could not be read. ${advice}` };
    } catch (error) {
      if (!hasCode(error, "CURSOR_EXPIRED")) throw error;
      const seesSecondWriter = error instanceof SecondWriterFound || (await isOvertaken(round.cask, round.target, own));
      return { state: "blocked", problem: `${error.message}, which follows within an hour`, seesSecondWriter };
    }
  }

  /**
   * Makes the snapshot without which the backup can't go on. Returns false if that was needed within the last hour too.
   * A second writer is recorded at once, because until then the newest state in the backup is that one's.
   */
  private async unblock(round: Round, { writer }: Inventory, { seesSecondWriter = false }): Promise<boolean> {
    if (writer && !seesSecondWriter && !this.forcedSnapshots.isDue(round.clock)) return false;
    await this.makeSnapshot(round, { seesSecondWriter });
    if (writer) this.forcedSnapshots.postpone(round.clock, HOUR_MS);
    return true;
  }

  /** Returns whether there is a new snapshot. If the former one still works, it neither rejects nor waits for long. */
  private async makeSnapshotIfDue(round: Round, inventory: Inventory, catchUp: CatchUp): Promise<boolean> {
    if (catchUp.state === "blocked") return this.unblock(round, inventory, catchUp);
    const { own } = inventory;
    const { clock } = round;
    // No loss would show against an empty snapshot, so it is replaced as soon as there are objects.
    const isOutgrown = own.at(-1)?.isEmpty && catchUp.state === "complete" && catchUp.hasData;
    if (!isOutgrown && !this.isSnapshotOutdated(round, inventory)) {
      this.dailySnapshots.problem = null;
      return false;
    }
    if (!this.dailySnapshots.isDue(clock)) return false;
    const onError = (error: unknown) => {
      const reason = messageOf(withAdviceIfFull(error, "keep="));
      this.dailySnapshots.postpone(clock, HOUR_MS, `changes are saved, but a new snapshot failed: ${reason}`);
    };
    const work = () => this.makeSnapshot({ ...round, backlog: undefined }).catch(onError);
    return (await this.dailySnapshots.start(clock, work)) && this.dailySnapshots.problem === null;
  }

  private async makeSnapshot(round: Round, { seesSecondWriter = false } = {}): Promise<void> {
    const { target, endpoint, bytesPerSecond } = this.options.setting;
    const { snapshot, files, sentBytes } = await backUp({
      ...round,
      bytesPerSecond,
      seesSecondWriter,
      isContinuous: true,
      knownSnapshots: this.inventory?.catalog ?? [],
      label: targetLabel(target, endpoint),
    });
    round.onNote(
      `made the snapshot ${snapshot} with ${formatCount(files, "object")}, and sent ${formatBytes(sentBytes)}`,
    );
    this.dailySnapshots.problem = null;
  }

  /**
   * A target that refuses writes may be full. If it is down instead, the round's own error says so. What this round has
   * sent always stays. What earlier attempts have sent goes only if the target says that it is full.
   */
  private async makeRoom(round: Round, inventory: Inventory, error: Error): Promise<void> {
    await this.pruneIfDue(round, inventory, { keepsUnnamed: !isTargetFull(error) });
  }

  private async pruneIfDue(
    round: Round,
    { catalog, own }: Inventory,
    { keepsUnnamed }: { readonly keepsUnnamed: boolean },
  ): Promise<void> {
    if (this.dailySnapshots.running) return;
    await this.pruner.startIfDue(round, own, { knownSnapshots: catalog, keepsUnnamed });
  }

  private lossIn({ own }: Inventory): string | null {
    const newest = own.at(-1);
    if (!newest) return null;
    // What seems to be lost may be the objects of the second writer, so no restore is advised.
    if (lastSecondWriterReport(own)) return this.secondWriterAdvice();
    const losses = describeRollbacks(own).slice(-1);
    if (newest.shrunk && !lastLoss(own)?.rolledBackFrom) {
      losses.push(
        `the cluster lacks many objects or blobs of the snapshot ${newest.previous}, so all states before the loss are kept. ` +
          `To choose one to restore, run "${this.command("restore")}"`,
      );
    }
    if (losses.length === 0) return null;
    return `${losses.join(". Also, ")}. Afterwards, or if that was intended, ${this.acceptAdvice()}`;
  }

  private secondWriterAdvice(): string {
    return `${SECOND_WRITER}. Then, for the cluster that owns the backup, ${this.acceptAdvice()}`;
  }

  private acceptAdvice(): string {
    return `run "${this.command("backup")} --accept-loss"${this.neededVariables()}`;
  }

  /**
   * Ends a sentence that advises a command. The server's settings are usually not in the operator's shell. Credentials
   * alone may not do: without the server's AWS_ENDPOINT_URL, the command would go to Amazon.
   */
  private neededVariables(): string {
    const names: string[] = [];
    if (this.target?.isEncrypted) names.push("CASK_BACKUP_PASSWORD");
    if (this.options.setting.target.startsWith("s3://")) names.push("AWS_ variables");
    return names.length > 0 ? `. Each command needs the server's ${names.join(" and ")}` : "";
  }

  /** Returns a command line for this target, for advice to the operator. */
  private command(name: "backup" | "restore"): string {
    const { target, endpoint } = this.options.setting;
    const endpointOption = endpoint ? ` --endpoint ${quoted(endpoint)}` : "";
    return `cask ${name} ${quotedPath(target)}${endpointOption}`;
  }
}

function writerFor(snapshot: CatalogEntry | undefined, erasureMarks: readonly string[]): ChangeWriter | undefined {
  if (!snapshot?.position || precedesErasure(snapshot, erasureMarks)) return undefined;
  return new ChangeWriter(snapshot, snapshot.position);
}

async function listSnapshotFolder(target: Target): Promise<Pick<Inventory, "paths" | "hasFormatMarker">> {
  const paths = new Set<string>();
  for await (const path of target.list(SNAPSHOTS)) paths.add(path);
  paths.delete(BLOBS_MARKER);
  const hasFormatMarker = paths.delete(FORMAT_MARKER);
  return { paths, hasFormatMarker };
}

/**
 * Returns the time of a new change file as `saved_until`, so that a restore finds that file with `--at`. If a snapshot
 * has appeared meanwhile, another runner may have continued it at an earlier time. Then only the round's start is
 * certain.
 */
async function confirmedTime(
  { target }: Round,
  { paths }: Inventory,
  listedMs: number | undefined,
): Promise<number | undefined> {
  if (listedMs === undefined) return undefined;
  return isDeepStrictEqual((await listSnapshotFolder(target)).paths, paths) ? listedMs : undefined;
}

function completeSnapshotMs({ own }: Inventory): number | null {
  const complete = own.findLast(({ partial }) => !partial);
  return complete ? snapshotMs(complete.name) : null;
}

/** Whether the newest of a cluster's snapshots is due to be replaced at that time. */
function isOutdated(own: readonly CatalogEntry[], atMs: number): boolean {
  const newest = own.at(-1);
  if (!newest) return true;
  const ageMs = atMs - snapshotMs(newest.name);
  // A snapshot from the future means that a clock was ahead. Its change files would all be dated after it.
  if (ageMs < -HOUR_MS) return true;
  if (newest.partial && !own.at(-2)?.partial) return ageMs >= FIRST_RETRY_MS;
  return ageMs >= (newest.unreadable ? HOUR_MS : DAY_MS);
}
