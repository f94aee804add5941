import { isDeepStrictEqual } from "node:util";
import type { Cask } from "../../client/cask-on-node.ts";
import { type BackupSetting, targetLabel } from "../../config/backup-setting.ts";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import type { RoundResult } from "../../protocol/continuous-backup.ts";
import { backUp } from "../back-up.ts";
import { writeFormatMarker } from "../changes/change-file.ts";
import { fetchClusterInfo } from "../cluster-info.ts";
import { MIN_AGE_MS, removeOld } from "../keep.ts";
import { FORMAT_MARKER, SNAPSHOTS, snapshotMs } from "../snapshot.ts";
import {
  type CatalogEntry,
  clusterWith,
  describeRollbacks,
  hasGeneratedName,
  readCatalog,
} from "../snapshots/catalog.ts";
import type { Target } from "../target.ts";
import { ChangeWriter, type RoundContext } from "./change-writer.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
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
  /** The cluster's volume ids, which identify its snapshots. */
  readonly volumes: readonly string[];
}

/** The snapshots in the target, as the last listing showed them. */
interface Inventory {
  readonly paths: ReadonlySet<string>;
  readonly hasFormatMarker: boolean;
  readonly catalog: readonly CatalogEntry[];
  /** Those of this cluster, the oldest first. */
  readonly own: readonly CatalogEntry[];
  /** Continues the newest of them, unless that has no position. */
  readonly writer: ChangeWriter | undefined;
}

/** The outcome of saving the changes since a snapshot. */
type CatchUp =
  /** `listedMs`: the time of the new change file, if there is one. */
  | { readonly state: "complete"; readonly hasVersions: boolean; readonly listedMs: number | undefined }
  /** All but some unreadable objects are saved. */
  | { readonly state: "incomplete"; readonly problem: string }
  /** No changes can be saved without a new snapshot. */
  | { readonly state: "blocked"; readonly problem: string };

/** The rounds of a continuous backup. Each saves the changes, and makes a snapshot or prunes if that is due. */
export class Rounds {
  private readonly options: RoundsOptions;
  private target: Target | undefined;
  private inventory: Inventory | undefined;
  /** Limits the snapshots that an expired position forces. */
  private readonly forcedSnapshots = new Chore();
  private readonly dailySnapshots = new Chore();
  private readonly pruning = new Chore();

  constructor(options: RoundsOptions) {
    this.options = options;
  }

  /** Runs one round. `isNewTarget`: see `RoundRequest`. Rejects if the target or the cluster fails. */
  async run(isNewTarget: boolean): Promise<RoundResult> {
    const { cask, setting, signal, onNote, openTarget } = this.options;
    const { clock, volumes } = await fetchClusterInfo(cask, this.options.clock);
    this.target ??= openTarget();
    const { target } = this;
    let problems = 0;
    const onProblem = (problem: string) => {
      if (++problems <= NOTED_PROBLEMS_COUNT) onNote(`could not save ${problem}`);
    };
    const { bytesPerSecond } = setting;
    try {
      return await this.runWith(
        { cask, target, clock, volumes, bytesPerSecond, signal, onNote, onProblem },
        isNewTarget,
      );
    } catch (error) {
      this.target = undefined;
      throw error;
    }
  }

  private async runWith(round: Round, isNewTarget: boolean): Promise<RoundResult> {
    let startedMs = round.clock.wallMs();
    let inventory = await this.takeInventory(round);
    this.assertMayWrite(inventory, isNewTarget);
    let catchUp: CatchUp;
    try {
      // Changes come first, so that they are safe while a snapshot takes long, and if it fails.
      catchUp = await this.catchUp(round, inventory);
      const hasNewSnapshot =
        catchUp.state === "blocked"
          ? await this.unblock(round, inventory)
          : await this.renewSnapshotIfDue(round, inventory, catchUp);
      if (hasNewSnapshot) {
        startedMs = round.clock.wallMs();
        inventory = await this.takeInventory(round);
        catchUp = await this.catchUp(round, inventory);
      }
    } catch (error) {
      if (hasCode(error, "STORAGE_FAILED")) await this.makeRoom(round, inventory);
      throw error;
    }
    const savedUntilMs =
      catchUp.state === "complete" ? ((await confirmedTime(round, inventory, catchUp.listedMs)) ?? startedMs) : null;
    await this.pruneIfDue(round, inventory);
    const withAllBlobs = inventory.own.findLast(({ partial }) => !partial);
    const otherProblem = this.dailySnapshots.problem ?? this.lossIn(inventory) ?? this.pruning.problem;
    return {
      savedUntilMs,
      blobsSavedUntilMs: withAllBlobs ? snapshotMs(withAllBlobs.name) : null,
      problem: catchUp.state === "complete" ? otherProblem : catchUp.problem,
    };
  }

  /** Costs one request, unless somebody has added or removed a snapshot. */
  private async takeInventory({ target, volumes }: Round): Promise<Inventory> {
    const listed = await listSnapshotFolder(target);
    if (this.inventory?.writer && isDeepStrictEqual(listed.paths, this.inventory.paths))
      return { ...this.inventory, ...listed };

    this.inventory = undefined;
    const catalog = await readCatalog(target);
    // A snapshot that can't be read now, or that a later release wrote, may be the one that a restore would choose.
    const unknown = catalog.at(-1)?.error;
    if (unknown && unknown.code !== "CORRUPT") throw unknown;
    const cluster = clusterWith(volumes, catalog);
    const own = catalog.filter((entry) => entry.cluster === cluster && hasGeneratedName(entry) && !entry.error);
    const newest = own.at(-1);
    const writer = newest?.position && new ChangeWriter(newest, newest.position);
    const inventory = { ...listed, catalog, own, writer };
    if (!catalog.some(({ error }) => error?.code === "STORAGE_FAILED")) this.inventory = inventory;
    return inventory;
  }

  /**
   * A server that has lost its disks, or a test cluster with production's settings, must not add its state to the backup.
   * And an empty target that had a backup before is probably a disk that is not mounted.
   */
  private assertMayWrite({ hasFormatMarker, catalog, own }: Inventory, isNewTarget: boolean): void {
    const isEmpty = catalog.length === 0 && !hasFormatMarker;
    if (own.length > 0 || (isEmpty && isNewTarget)) return;
    const reason =
      catalog.length === 0
        ? "the snapshots are gone from the target. Mount its disk or bring them back. To start a new backup"
        : `the target has the backup of another cluster, or of lost disks. To recover it, run "${this.command("restore")} --keys". To continue it from this cluster afterwards`;
    throw new CaskError(
      "PRECONDITION_FAILED",
      `nothing is saved, because ${reason}, run "${this.command("backup")}" once`,
    );
  }

  private async catchUp(round: Round, { hasFormatMarker, own, writer }: Inventory): Promise<CatchUp> {
    const newest = own.at(-1);
    if (!newest || !writer) return { state: "blocked", problem: "it needs a new snapshot" };
    if (!hasFormatMarker) await writeFormatMarker(round.target);
    try {
      const { unreadable, hasVersions, listedMs } = await writer.save(round);
      const lacking = unreadable || newest.unreadable;
      if (!lacking) return { state: "complete", hasVersions, listedMs };
      const advice = `Restore or delete what "cask lost" lists. The next attempt is ${newest.unreadable ? "within an hour" : "in the next round"}`;
      return { state: "incomplete", problem: `${formatCount(lacking, "object")} could not be read. ${advice}` };
    } catch (error) {
      if (!hasCode(error, "CURSOR_EXPIRED")) throw error;
      return { state: "blocked", problem: `${error.message}, which follows within an hour` };
    }
  }

  /** Makes the snapshot without which the backup can't go on. Returns false if that was needed within the last hour too. */
  private async unblock(round: Round, { writer }: Inventory): Promise<boolean> {
    if (writer && !this.forcedSnapshots.isDue(round.clock)) return false;
    await this.makeSnapshot(round);
    if (writer) this.forcedSnapshots.postpone(round.clock, HOUR_MS);
    return true;
  }

  /** Returns whether it made a snapshot. It never rejects, because the former one still works. */
  private async renewSnapshotIfDue(round: Round, { own }: Inventory, catchUp: CatchUp): Promise<boolean> {
    const { clock } = round;
    // No loss would show against an empty snapshot, so it is replaced as soon as there are objects.
    const isOutgrown = own.at(-1)?.isEmpty && catchUp.state === "complete" && catchUp.hasVersions;
    if (!isOutgrown && !isOutdated(own, clock.wallMs() + this.options.setting.everyMs / 2)) {
      this.dailySnapshots.problem = null;
      return false;
    }
    if (!this.dailySnapshots.isDue(clock)) return false;
    try {
      await this.makeSnapshot(round);
      return true;
    } catch (error) {
      this.dailySnapshots.postpone(clock, HOUR_MS, `changes are saved, but a new snapshot failed: ${messageOf(error)}`);
      return false;
    }
  }

  private async makeSnapshot(round: Round): Promise<void> {
    const { target, endpoint } = this.options.setting;
    const { snapshot, files, sentBytes } = await backUp({
      ...round,
      label: targetLabel(target, endpoint),
    });
    round.onNote(
      `made the snapshot ${snapshot} with ${formatCount(files, "object")}, and sent ${formatBytes(sentBytes)}`,
    );
    this.dailySnapshots.problem = null;
  }

  /** A target that refuses writes may be full. If it is down instead, the round's own error says so. */
  private async makeRoom(round: Round, inventory: Inventory): Promise<void> {
    await this.pruneIfDue(round, inventory);
    this.pruning.problem = null;
  }

  private async pruneIfDue({ target, clock, onNote }: Round, { own }: Inventory): Promise<void> {
    const { setting, signal } = this.options;
    const newest = own.at(-1);
    const hasOld = newest && own.some(({ name }) => snapshotMs(newest.name) - snapshotMs(name) >= MIN_AGE_MS);
    if (!hasOld || !this.pruning.isDue(clock)) return;
    try {
      const removed = await removeOld(target, setting.keep, { after: newest.name, clock, signal, onNote });
      onNote(
        `removed ${formatCount(removed.snapshots, "old snapshot")} and ${formatCount(removed.contents, "content")}`,
      );
      this.pruning.postpone(clock, DAY_MS);
    } catch (error) {
      const text = `old snapshots stay: ${messageOf(error)}`;
      const isByRule = hasCode(error, "PRECONDITION_FAILED");
      if (isByRule) onNote(text);
      this.pruning.postpone(clock, HOUR_MS, isByRule ? null : text);
    }
  }

  private lossIn({ own }: Inventory): string | null {
    const newest = own.at(-1);
    if (!newest) return null;
    const accept = `run "${this.command("backup")} --accept-loss"`;
    const rollback = describeRollbacks(newest, own).at(-1);
    if (rollback) return `${rollback}. Afterwards, ${accept}`;
    if (!newest.shrunk) return null;
    return `the cluster lacks many objects of the snapshot ${newest.previous}, so nothing is pruned. Restore them, or ${accept}`;
  }

  /** Returns a command line for this target, for advice to the operator. */
  private command(name: "backup" | "restore"): string {
    const { target, endpoint } = this.options.setting;
    const args = endpoint ? [target, "--endpoint", endpoint] : [target];
    const quoted = args.map((arg) => (/^[\w./:-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`));
    return `cask ${name} ${quoted.join(" ")}`;
  }
}

async function listSnapshotFolder(target: Target): Promise<Pick<Inventory, "paths" | "hasFormatMarker">> {
  const paths = new Set<string>();
  for await (const path of target.list(SNAPSHOTS)) paths.add(path);
  const hasFormatMarker = paths.delete(FORMAT_MARKER);
  return { paths, hasFormatMarker };
}

/**
 * Returns the time of a new change file as `saved_until`, so that a restore finds that file with `--at`. If a snapshot has
 * appeared meanwhile, another runner may have continued it at an earlier time. Then only the round's start is certain.
 */
async function confirmedTime(
  { target }: Round,
  { paths }: Inventory,
  listedMs: number | undefined,
): Promise<number | undefined> {
  if (listedMs === undefined) return undefined;
  return isDeepStrictEqual((await listSnapshotFolder(target)).paths, paths) ? listedMs : undefined;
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

/** Expensive work that must not be repeated in every round. */
class Chore {
  /** Why the last attempt failed, or null. */
  problem: string | null = null;
  private dueMs = Number.NEGATIVE_INFINITY;

  isDue(clock: Clock): boolean {
    return clock.nowMs() >= this.dueMs;
  }

  postpone(clock: Clock, ms: number, problem: string | null = null): void {
    this.dueMs = clock.nowMs() + ms;
    this.problem = problem;
  }
}
