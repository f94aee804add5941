/** Lets the operator choose a state, where a restore can't know which one is wanted. */

import { type CaskError, ignoring, MultilineError } from "../../../core/errors.ts";
import { formatBytes, formatCount } from "../../../core/format.ts";
import { readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { changeMs } from "../changes/change-file.ts";
import { readState, type SavedState } from "../changes/saved-state.ts";
import type { Saved } from "../lines.ts";
import { readSnapshot } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { type LossHistory, readLossHistory } from "../timeline/before-loss.ts";
import { optionsOf, type RestorePoint } from "../timeline/timeline.ts";
import { snapshotsOf, stateMsOf } from "./catalog.ts";
import { type Candidate, changesUntilOf } from "./choice.ts";
import { Totals } from "./comparison.ts";
import { findMuchLarger, sinceAccepted } from "./losses.ts";

const LOSS = "the last saved state lacks many objects or blobs of an earlier one";
const LIST_ADVICE = "To bring back only the blobs that are still in use, give a list of their hashes with --list.";

export class Offers {
  private readonly target: Target;
  private readonly candidates: readonly Candidate[];
  private readonly ownCluster: string | undefined;

  constructor(target: Target, candidates: readonly Candidate[], ownCluster: string | undefined) {
    this.target = target;
    this.candidates = candidates;
    this.ownCluster = ownCluster;
  }

  /**
   * Backups go on after a loss, so the newest state may record the loss rather than the data. Rejects with
   * PRECONDITION_FAILED then. `totals` are those of a state with change files.
   */
  async assertNoLoss(entry: Candidate, state: SavedState, totals: Totals | undefined): Promise<void> {
    const history = await this.historyIfLost(entry, state, totals);
    if (!history) return;
    const blobsNow = history.points.at(-1)?.blobs ?? 0;
    const lacksBlobs = history.beforeLoss.some(({ point }) => point.blobs > blobsNow);
    throw question(LOSS, this.describeLoss(entry, history), lacksBlobs ? [LIST_ADVICE] : []);
  }

  /**
   * Returns the error that offers the newest state of each cluster, the latest first, and those before its loss if it
   * had one.
   */
  async askForCluster(newest: readonly Candidate[]): Promise<CaskError> {
    const { target } = this;
    const lines: string[] = [];
    for (const entry of newest.toSorted((a, b) => lastSavedMs(b) - lastSavedMs(a))) {
      const { blobs } = await readBlobLists(target, entry.laterLists);
      const state = { snapshot: entry.name, chain: await newestIntactChain(target, entry.changes), blobs };
      const totals = await totalsOf(target, state).catch(ignoring("CORRUPT"));
      if (!totals) {
        lines.push(`  ${entry.name} is damaged, so choose an earlier snapshot if you mean its cluster`);
        continue;
      }
      const history = await this.historyIfLost(entry, state, totals);
      const point = { snapshot: entry.name, at: changesUntilOf(entry), ...totals, blobs: totals.blobs.count };
      lines.push(...(history ? this.describeLoss(entry, history) : [this.describe(point, entry)]));
    }
    const isLoss = newest.some(({ shrunk, previous }) => shrunk && newest.some(({ name }) => name === previous));
    return question(isLoss ? LOSS : "several clusters use this target", lines);
  }

  /** Returns null unless the cluster has shrunk, and another state than the given one undoes that best. */
  private async historyIfLost(entry: Candidate, state: SavedState, totals?: Totals): Promise<LossHistory | null> {
    const own = snapshotsOf(entry.cluster, this.candidates);
    const isNoticed = own.length > 1 && own.at(-1)?.shrunk;
    if (!isNoticed && !(totals && (await this.hasShrunk(own, state, totals)))) return null;
    const history = await readLossHistory(this.target, sinceAccepted(own));
    const best = history.beforeLoss[0]?.point;
    return best && best !== history.lastPoints.get(entry.name) ? history : null;
  }

  /** Whether the next snapshot would notice a loss in the deletions that change files have saved. */
  private async hasShrunk(own: readonly Candidate[], state: SavedState, totals: Totals): Promise<boolean> {
    const last = state.chain.at(-1);
    if (!last) return false;
    const readers: AsyncGenerator<Saved>[] = [];
    const open = () => {
      const reader = readState(this.target, state);
      readers.push(reader);
      return reader;
    };
    try {
      const now = { lines: { [Symbol.asyncIterator]: open }, totals, timeMs: changeMs(last) };
      return (await findMuchLarger(this.target, own, now, state.snapshot)) !== undefined;
    } finally {
      for (const reader of readers) await reader.return(undefined);
    }
  }

  /**
   * Lists the states in the order in which they must be restored, which is the newest first. A restore changes no
   * bucket setting, access key or lock that exists, so whichever state comes first decides them. A cluster has its own
   * newest state already, so there that one comes last.
   */
  private describeLoss(entry: Candidate, { beforeLoss, points }: LossHistory): string[] {
    const newestFirst = beforeLoss.toSorted((a, b) => points.indexOf(b.point) - points.indexOf(a.point));
    const lines = newestFirst.map(({ point, missingCount }, index) => {
      const effect =
        index === 0
          ? `before the loss, with ${missingCount} of the missing`
          : `restore it too, for ${missingCount} more`;
      return `${this.describe(point, entry)}: ${effect}`;
    });
    const newest = points.at(-1);
    if (!newest || newest === newestFirst[0]?.point) return lines;
    const afterLoss = `${this.describe(newest, entry)}: after the loss`;
    if (entry.cluster === this.ownCluster) return [...lines, afterLoss];
    return [`${afterLoss}. Restore it first, for the latest permissions and locks`, ...lines];
  }

  private describe(
    point: Omit<RestorePoint, "added" | "overwritten" | "removed">,
    { cluster, origin }: Candidate,
  ): string {
    const facts = [formatCount(point.files, "object"), formatBytes(point.bytes)];
    if (point.blobs > 0) facts.push(formatCount(point.blobs, "blob"));
    facts.push(cluster === this.ownCluster ? "from this cluster" : "from another cluster, or lost disks");
    if (origin) facts.push(`restored from ${origin}`);
    return `  ${optionsOf(point)}  ${facts.join(", ")}`;
  }
}

function lastSavedMs(entry: Candidate): number {
  const changesUntil = changesUntilOf(entry);
  return changesUntil === undefined ? stateMsOf(entry) : Date.parse(changesUntil);
}

async function totalsOf(target: Target, state: SavedState): Promise<Totals> {
  for await (const _line of readSnapshot(target, state.snapshot)); // verifies the checksum before any line is used
  const totals = new Totals();
  for await (const saved of readState(target, state)) totals.add(saved);
  return totals;
}

function question(reason: string, choices: readonly string[], moreAdvice: readonly string[] = []): CaskError {
  const advice = [
    "Choose one cluster. If you need several of its states, restore them in this order.",
    '"cask backup list" takes these options too, and shows all restore points with --points.',
    ...moreAdvice,
  ];
  return new MultilineError(
    "PRECONDITION_FAILED",
    [`nothing was restored, because ${reason}. Choose:`, ...choices, ...advice].join("\n"),
  );
}
