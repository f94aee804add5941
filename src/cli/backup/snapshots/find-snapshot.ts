import { CaskError, messageOf } from "../../../core/errors.ts";
import { quoted } from "../../../core/printable.ts";
import { describeMissingLists, listBlobLists, listsAfter, readBlobLists } from "../changes/blob-lists.ts";
import { newestIntactChain } from "../changes/chain.ts";
import { type ChangeFile, changeMs, isComplete, listAllChanges } from "../changes/change-file.ts";
import { readState, type SavedState } from "../changes/saved-state.ts";
import { DamagedFile } from "../line-file.ts";
import { isVersion, type Saved } from "../lines.ts";
import { MIN_AGE_MS } from "../pruning/retention.ts";
import { snapshotMs, snapshotPath } from "../snapshot.ts";
import type { Target } from "../targets/target.ts";
import { optionsOf } from "../timeline/timeline.ts";
import { type CatalogEntry, hasGeneratedName, readCatalog, snapshotsOf, stateMsOf } from "./catalog.ts";
import { type Candidate, changesUntilOf, laterThan, nextToTry, withEmptiedStates } from "./choice.ts";
import { Totals } from "./comparison.ts";
import { describeRollbacks, lastSecondWriterReport, SECOND_WRITER, sinceAccepted } from "./losses.ts";
import { Offers } from "./offers.ts";
import { findOwnCluster, type RunningCluster } from "./own-cluster.ts";

const SHOWN_COUNT = 20;

export interface SnapshotQuery<T> {
  /** The name of the wanted snapshot, or its beginning. The empty text matches all. */
  readonly wanted: string;
  /** Only states up to this time count. Without it, a `wanted` snapshot comes without its change files. */
  readonly atMs?: number | undefined;
  /**
   * Whether a cluster's state counts even if all its objects were deleted. Its keys and policies are still newer than
   * those of the state before it.
   */
  readonly acceptsEmptied?: boolean | undefined;
  /** The cluster that is restored, if there is one. Its own snapshots are preferred. */
  readonly into?: RunningCluster;
  /** Must read the snapshot to its end, because only the checksum there shows that all lines are right. */
  readonly read: (lines: AsyncIterable<Saved>) => Promise<T>;
  /** Called for each damaged snapshot or change file that would have been chosen. */
  readonly onDamaged: (problem: string) => void;
  readonly onNote: (text: string) => void;
}

export interface FoundSnapshot<T> {
  readonly name: string;
  /** The time of the last change file or blob list that the lines include, if they include any. */
  readonly changesUntil: string | undefined;
  readonly lines: T;
  /** Lets `readState` read the lines again. */
  readonly state: SavedState;
  /** All snapshots of the target, as they were when the state was chosen. */
  readonly catalog: readonly CatalogEntry[];
  /** Only with `into`. See `findOwnCluster`. */
  readonly ownCluster: string | undefined;
}

/**
 * Chooses the snapshot and the change files to restore. Rejects with NOT_FOUND or CORRUPT, and with PRECONDITION_FAILED
 * if only a person can choose.
 */
export async function findSnapshot<T>(target: Target, query: SnapshotQuery<T>): Promise<FoundSnapshot<T>> {
  const catalog = await readCatalog(target);
  const ownCluster = query.into && (await findOwnCluster(query.into, catalog));
  let candidates = await candidatesFor(target, catalog, query);
  if (query.acceptsEmptied) candidates = withEmptiedStates(candidates);
  while (candidates.length > 0) {
    const choices = nextToTry(candidates, ownCluster);
    const entry = choices[0] as Candidate;
    const offers = new Offers(target, candidates, ownCluster);
    try {
      if (choices.length > 1) throw await offers.askForCluster(choices);
      if (entry.error) throw entry.error;
      const chain = await newestIntactChain(target, changesFor(entry, candidates), query.onDamaged);
      const listed = await readBlobLists(target, entry.laterLists);
      for (const problem of [...listed.damage, ...describeMissingLists(listed, entry, catalog)])
        query.onDamaged(problem);
      const state = { snapshot: entry.name, chain, blobs: listed.blobs };
      const { lines, totals } = await readChosen(target, state, query);
      if (query.atMs === undefined) await offers.assertNoLoss(entry, state, totals);
      noteSkipped(entry, candidates, query);
      noteCaveats(catalog.find(({ name }) => name === entry.name) ?? entry, catalog, ownCluster, query);
      const changesUntil = changesUntilOf({ ...entry, changes: chain });
      if (chain.length === 0 && changesUntil) noteOnlyBlobs(entry, catalog, query);
      return { name: entry.name, changesUntil, lines, state, catalog, ownCluster };
    } catch (error) {
      // Only damage justifies older data. After any other error, the snapshot may be intact.
      const damaged = candidates.find(({ name }) => error instanceof DamagedFile && error.path === snapshotPath(name));
      if (!damaged || candidates.length === 1) throw error;
      query.onDamaged(messageOf(error));
      candidates = candidates.filter((candidate) => candidate !== damaged);
    }
  }
  const names = catalog.slice(-SHOWN_COUNT).map(({ name }) => name);
  const what = Number.isFinite(query.atMs) ? "no snapshot from before that time" : "no such snapshot";
  if (names.length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  throw new CaskError("NOT_FOUND", `${target.name} has ${what}. The latest: ${names.join(", ")}`);
}

/** Returns the snapshots that the query allows, each with the change files that it allows. */
export async function candidatesFor(
  target: Target,
  catalog: readonly CatalogEntry[],
  { wanted, atMs }: Pick<SnapshotQuery<unknown>, "wanted" | "atMs">,
): Promise<Candidate[]> {
  const isTooLate = (ms: number) => atMs !== undefined && ms > atMs;
  const allChanges = wanted === "" || atMs !== undefined ? await listAllChanges(target) : undefined;
  const allLists = allChanges ? await listBlobLists(target) : [];
  const candidates: Candidate[] = [];
  for (const entry of matchingName(catalog, wanted)) {
    // The time in a snapshot's name precedes its state, but whoever gives exactly that time means this snapshot.
    if (isTooLate(stateMsOf(entry)) && atMs !== snapshotMs(entry.name)) continue;
    const changes = (allChanges?.get(entry.name) ?? []).filter((file) => !isTooLate(changeMs(file)));
    const laterLists = listsAfter(entry, allLists).filter((list) => !isTooLate(changeMs(list)));
    const isEmpty = entry.isEmpty && laterLists.length === 0 && !(await addsVersionsOrBans(target, changes));
    candidates.push({ ...entry, changes, laterLists, isEmpty });
  }
  return candidates;
}

/** Whether change files give an empty snapshot versions or bans. Damaged ones count, so that they are reported. */
async function addsVersionsOrBans(target: Target, files: readonly ChangeFile[]): Promise<boolean> {
  const last = files.at(-1);
  if (!last) return false;
  const chain = await newestIntactChain(target, files);
  if (chain.at(-1)?.name !== last.name) return true;
  for await (const line of readState(target, { snapshot: last.snapshot, chain })) {
    if (isVersion(line) || line.kind === "ban") return true;
  }
  return false;
}

/**
 * Returns the change files that lead to the newest state. While `cask backup` makes a snapshot, the server goes on
 * adding change files to the previous one. Until it has noticed the new snapshot, those files are ahead of it.
 */
export function changesFor(chosen: Candidate, candidates: readonly Candidate[]): readonly ChangeFile[] {
  if (chosen.changes.some(isComplete)) return chosen.changes;
  const earlier = candidates.slice(0, candidates.indexOf(chosen));
  const followed = earlier.findLast(({ cluster, changes }) => cluster === chosen.cluster && changes.some(isComplete));
  // If the earlier snapshot has the later time, a clock was wrong, and the times of its files mean nothing here.
  if (!followed || followed.error || stateMsOf(followed) > stateMsOf(chosen)) return chosen.changes;
  const ahead = followed.changes.filter((file) => changeMs(file) > stateMsOf(chosen));
  if (!ahead.some(isComplete)) return chosen.changes;
  return [...ahead, ...chosen.changes].sort((a, b) => changeMs(a) - changeMs(b));
}

/** Returns `totals` only for a state with change files, because a snapshot's first line has its own. */
async function readChosen<T>(
  target: Target,
  state: SavedState,
  query: SnapshotQuery<T>,
): Promise<{ readonly lines: T; readonly totals?: Totals }> {
  const last = state.chain.at(-1);
  if (!last) return { lines: await query.read(readState(target, state)) };

  const totals = new Totals();
  async function* counted() {
    for await (const saved of readState(target, state)) {
      totals.add(saved);
      yield saved;
    }
  }
  const lines = await query.read(counted());
  const changesUntil = new Date(changeMs(last)).toISOString();
  if (!isComplete(last))
    query.onNote(`some objects were unreadable at ${changesUntil}, so their last changes are missing`);
  return { lines, totals };
}

/** An exact name wins. Snapshots that a person has copied or renamed match a prefix only if no others do. */
function matchingName(catalog: readonly CatalogEntry[], wanted: string): CatalogEntry[] {
  const exact = catalog.filter(({ name }) => name === wanted);
  if (exact.length > 0) return exact;
  const matches = catalog.filter(({ name }) => name.startsWith(wanted));
  const originals = matches.filter(hasGeneratedName);
  return originals.length > 0 ? originals : matches;
}

function noteSkipped(chosen: Candidate, candidates: readonly Candidate[], { onNote }: SnapshotQuery<unknown>): void {
  const skipped = laterThan(chosen, candidates).filter(({ isEmpty }) => isEmpty);
  if (skipped.length > 0) onNote("skipped later snapshots without objects; --snapshot names one");
  const emptied = skipped.findLast(({ cluster }) => cluster === chosen.cluster);
  if (!emptied) return;
  const options = optionsOf({ snapshot: emptied.name, at: changesUntilOf(emptied) });
  onNote(`for the access keys, policies and buckets that were added later, also restore with --keys ${options}`);
}

/** Blob lists outlast change files, so the time of an old state may say nothing about its objects. */
function noteOnlyBlobs(chosen: Candidate, catalog: readonly CatalogEntry[], { onNote }: SnapshotQuery<unknown>): void {
  const newest = snapshotsOf(chosen.cluster, catalog).at(-1);
  if (!newest || stateMsOf(newest) - stateMsOf(chosen) < MIN_AGE_MS) return;
  onNote(`this state adds only blobs to ${chosen.name}, so its objects are those of that snapshot`);
}

/** Tells the operator why the chosen snapshot may not have everything that they expect. */
function noteCaveats(
  chosen: CatalogEntry,
  catalog: readonly CatalogEntry[],
  ownCluster: string | undefined,
  { wanted, into, onNote }: SnapshotQuery<unknown>,
): void {
  const areVolumesKnown = Boolean(chosen.volumes?.length && into?.volumes.length);
  if (areVolumesKnown && chosen.cluster !== ownCluster) {
    onNote(`${chosen.name} is from another cluster, or from before this one lost all its disks or its metadata`);
  }
  if (chosen.partial) {
    onNote(
      `${chosen.name} is partial; if something stays missing, restore an earlier --snapshot too${chosen.position ? ", with --at now for its changes" : ""}`,
    );
  }
  if (chosen.name === wanted) return;
  const own = snapshotsOf(chosen.cluster, catalog).filter(({ number }) => number <= chosen.number);
  for (const text of describeRollbacks(own)) onNote(text);
  if (lastSecondWriterReport(own)) onNote(`WARNING: ${SECOND_WRITER}. Check which of the two has saved this state`);
  const fullest = sinceAccepted(own).reduce(fuller, chosen);
  if (fullest !== chosen) {
    onNote(`an earlier snapshot has more objects or blobs; to restore them, add --snapshot ${quoted(fullest.name)}`);
  }
}

/** Returns the snapshot with more objects and blobs. If either has no totals, as in version 0.2, returns `a`. */
function fuller(a: CatalogEntry, b: CatalogEntry): CatalogEntry {
  const countOf = ({ files = Number.NaN, blobs = 0 }: CatalogEntry) => files + blobs;
  return countOf(b) > countOf(a) ? b : a;
}
