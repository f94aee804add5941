/** Decides which of several snapshots a restore takes, or among which the operator must choose. */

import type { BlobList } from "../changes/blob-lists.ts";
import { type ChangeFile, changeMs } from "../changes/change-file.ts";
import type { CatalogEntry } from "./catalog.ts";

/** A snapshot with the change files and blob lists that a restore may use. It is empty only if they add nothing. */
export interface Candidate extends CatalogEntry {
  readonly changes: readonly ChangeFile[];
  readonly laterLists: readonly BlobList[];
}

/**
 * Returns the best candidate, or several if only the operator can know which cluster is meant. If a later one is
 * unreadable, it might have been the right choice, so it is returned first: its error must reach the operator before
 * older data is restored.
 */
export function nextToTry(candidates: readonly Candidate[], ownCluster: string | undefined): Candidate[] {
  const newest = candidates.at(-1) as Candidate;
  if (newest.error) return [newest];
  const choices = chooseAmongNonEmpty(candidates, ownCluster);
  if (choices.length > 1) return choices;
  const best = choices[0] ?? newest;
  const unreadable = laterThan(best, candidates).findLast(({ error }) => error);
  return [unreadable ?? best];
}

/** Lets the empty states of a cluster that had data before compete like any other. */
export function withEmptiedStates(candidates: readonly Candidate[]): Candidate[] {
  const clustersWithData = new Set<string>();
  return candidates.map((entry) => {
    if (!entry.isEmpty && !entry.error) clustersWithData.add(entry.cluster);
    return clustersWithData.has(entry.cluster) ? { ...entry, isEmpty: false } : entry;
  });
}

export function laterThan(entry: Candidate, entries: readonly Candidate[]): Candidate[] {
  return entries.slice(entries.indexOf(entry) + 1);
}

/** Returns the newest snapshot with data of each cluster that may be meant. */
function chooseAmongNonEmpty(candidates: readonly Candidate[], ownCluster: string | undefined): Candidate[] {
  const nonEmpty = candidates.filter(({ isEmpty, error }) => !isEmpty && !error);
  // A cluster whose snapshots have all shrunk may be the replacement for any of the other clusters.
  const isEstablished = candidates.some(({ cluster, shrunk }) => cluster === ownCluster && !shrunk);
  const newest = newestByCluster(nonEmpty, isEstablished ? ownCluster : undefined);
  return nonEmpty.filter((entry) => newest.includes(entry));
}

/**
 * Returns the newest snapshot of the preferred cluster. If that has none, returns the newest of each cluster, except
 * those from which a later cluster was restored.
 */
function newestByCluster(entries: readonly Candidate[], preferredCluster: string | undefined): Candidate[] {
  const preferred = entries.findLast(({ cluster }) => cluster === preferredCluster);
  if (preferred) return [preferred];
  const byCluster = new Map<string, Candidate>();
  for (const entry of entries) byCluster.set(entry.cluster, entry);
  const newest = [...byCluster.values()];
  return newest.filter((entry) => !newest.some((other) => continues(other, entry)));
}

/** If the former cluster has saved changes since, it was still running, and the other one is only a copy. */
function continues({ origin, originChanges = "", diverged }: Candidate, former: Candidate): boolean {
  return !diverged && origin === former.name && (lastAdditionTo(former) ?? "") <= originChanges;
}

/** Returns the name of the newest change file or blob list. */
export function lastAdditionTo({ changes, laterLists }: Pick<Candidate, "changes" | "laterLists">): string | undefined {
  return [...changes, ...laterLists]
    .map(({ name }) => name)
    .sort()
    .at(-1);
}

/** Returns the time of the newest change file or blob list. */
export function changesUntilOf(files: Pick<Candidate, "changes" | "laterLists">): string | undefined {
  const name = lastAdditionTo(files);
  return name && new Date(changeMs({ name })).toISOString();
}
