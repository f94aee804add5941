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
import { type CatalogEntry, clusterWith, hasGeneratedName, readCatalog } from "../snapshots/catalog.ts";
import type { Target } from "../target.ts";
import { ChangeWriter, type RoundContext } from "./change-writer.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** A round logs only this many unreadable objects, because each round meets them again. */
const NOTED_PROBLEMS_COUNT = 3;

export interface RoundsOptions {
  readonly cask: Cask;
  readonly setting: BackupSetting;
  /** Called again after a failed round, because a folder may have been mounted anew. */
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
  readonly paths: Set<string>;
  readonly catalog: readonly CatalogEntry[];
  /** Those of this cluster, the oldest first. */
  readonly own: readonly CatalogEntry[];
  /** Continues the newest of them, unless that has no position. */
  readonly writer: ChangeWriter | undefined;
}

/** The outcome of saving the changes since a snapshot. */
interface CatchUp {
  /** Why not everything can be restored, or null. */
  readonly gap: string | null;
  /** `blocked`: no changes can be saved without a new snapshot. `outgrown`: it is empty, so no later loss would show against it. */
  readonly snapshot: "usable" | "blocked" | "outgrown";
}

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
    // Changes come first, so that they are safe while a snapshot takes long, and if it fails.
    let catchUp = await this.catchUp(round, inventory);
    if (await this.makeSnapshotIfDue(round, inventory, catchUp)) {
      startedMs = round.clock.wallMs();
      inventory = await this.takeInventory(round);
      catchUp = await this.catchUp(round, inventory);
    }
    await this.pruneIfDue(round, inventory);
    const withAllBlobs = inventory.own.findLast(({ partial }) => !partial);
    return {
      savedUntilMs: catchUp.gap === null ? startedMs : null,
      blobsSavedUntilMs: withAllBlobs ? snapshotMs(withAllBlobs.name) : null,
      problem: catchUp.gap ?? this.dailySnapshots.problem ?? this.lossIn(inventory) ?? this.pruning.problem,
    };
  }

  /** Costs one request, unless somebody has added or removed a snapshot. */
  private async takeInventory({ target, volumes }: Round): Promise<Inventory> {
    const paths = new Set<string>();
    for await (const path of target.list(SNAPSHOTS)) paths.add(path);
    if (this.inventory?.writer && isDeepStrictEqual(paths, this.inventory.paths)) return this.inventory;

    this.inventory = undefined;
    const catalog = await readCatalog(target);
    // A snapshot that can't be read now, or that a later release wrote, may be the one that a restore would choose.
    const unknown = catalog.at(-1)?.error;
    if (unknown && unknown.code !== "CORRUPT") throw unknown;
    const cluster = clusterWith(volumes, catalog);
    const own = catalog.filter((entry) => entry.cluster === cluster && hasGeneratedName(entry) && !entry.error);
    const newest = own.at(-1);
    const writer = newest?.position && new ChangeWriter(newest, newest.position);
    const inventory = { paths, catalog, own, writer };
    if (!catalog.some(({ error }) => error?.code === "STORAGE_FAILED")) this.inventory = inventory;
    return inventory;
  }

  /**
   * A server that has lost its disks, or a test cluster with production's settings, must not add its state to the backup.
   * And an empty target that had a backup before is probably a disk that is not mounted.
   */
  private assertMayWrite({ paths, catalog, own }: Inventory, isNewTarget: boolean): void {
    const isEmpty = catalog.length === 0 && !paths.has(FORMAT_MARKER);
    if (own.length > 0 || (isEmpty && isNewTarget)) return;
    const reason =
      catalog.length === 0
        ? "the snapshots are gone from the target. Mount its disk or bring them back. To begin anew"
        : `the target has the backup of another cluster, or of lost disks. To recover it, run "${this.command("restore")} --keys". To continue it from this cluster afterwards`;
    throw new CaskError(
      "PRECONDITION_FAILED",
      `nothing is saved, because ${reason}, run "${this.command("backup")}" once`,
    );
  }

  private async catchUp(round: Round, { paths, own, writer }: Inventory): Promise<CatchUp> {
    const newest = own.at(-1);
    if (!newest || !writer) return { gap: "it needs a new snapshot", snapshot: "blocked" };
    if (!paths.has(FORMAT_MARKER)) await writeFormatMarker(round.target);
    paths.add(FORMAT_MARKER);
    try {
      const { unreadable, hasVersions } = await writer.save(round);
      const lacking = unreadable || newest.unreadable;
      if (lacking) {
        return {
          gap: `${formatCount(lacking, "object")} could not be read; "cask lost" lists what is still unreadable`,
          snapshot: "usable",
        };
      }
      return { gap: null, snapshot: newest.isEmpty && hasVersions ? "outgrown" : "usable" };
    } catch (error) {
      if (!hasCode(error, "CURSOR_EXPIRED")) throw error;
      return { gap: `${error.message}, which follows within an hour`, snapshot: "blocked" };
    }
  }

  /** Returns whether it made one. Rejects only if the backup can't go on without it. */
  private async makeSnapshotIfDue(round: Round, { own, writer }: Inventory, { snapshot }: CatchUp): Promise<boolean> {
    const { clock } = round;
    const newest = own.at(-1);
    if (!newest || !writer) return this.makeSnapshot(round);
    if (snapshot === "blocked") {
      if (!this.forcedSnapshots.isDue(clock)) return false;
      await this.makeSnapshot(round);
      this.forcedSnapshots.postpone(clock, HOUR_MS);
      return true;
    }
    // A snapshot from the future means that a clock was ahead. Its change files would all be dated after it.
    const ageMs = clock.wallMs() - snapshotMs(newest.name);
    const isOutdated = ageMs >= (newest.unreadable ? HOUR_MS : DAY_MS) || ageMs < -HOUR_MS;
    if (!isOutdated && snapshot !== "outgrown") {
      this.dailySnapshots.problem = null;
      return false;
    }
    if (!this.dailySnapshots.isDue(clock)) return false;
    return this.makeSnapshot(round).catch((error: unknown) => {
      this.dailySnapshots.postpone(clock, HOUR_MS, `changes are saved, but a new snapshot failed: ${messageOf(error)}`);
      return false;
    });
  }

  private async makeSnapshot(round: Round): Promise<true> {
    const { target, endpoint } = this.options.setting;
    const { snapshot, files, sentBytes } = await backUp({ ...round, label: targetLabel(target, endpoint) });
    round.onNote(
      `made the snapshot ${snapshot} with ${formatCount(files, "object")}, and sent ${formatBytes(sentBytes)}`,
    );
    this.dailySnapshots.problem = null;
    return true;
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
    if (!newest?.shrunk) return null;
    const advice = `Restore them, or run "${this.command("backup")} --accept-loss"`;
    return `the cluster lacks many objects of the snapshot ${newest.previous}, so nothing is pruned. ${advice}`;
  }

  /** Returns a command line for this target, for advice to the operator. */
  private command(name: "backup" | "restore"): string {
    const { target, endpoint } = this.options.setting;
    const args = endpoint ? [target, "--endpoint", endpoint] : [target];
    const quoted = args.map((arg) => (/^[\w./:-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`));
    return `cask ${name} ${quoted.join(" ")}`;
  }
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
