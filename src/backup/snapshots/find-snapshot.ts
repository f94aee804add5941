import { CaskError, hasCode } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import type { Target } from "../target.ts";
import { type CatalogEntry, clusterWith, hasGeneratedName, readCatalog, sinceAccepted } from "./catalog.ts";

const SHOWN_COUNT = 20;

export interface SnapshotQuery<T> {
  /** The name of the wanted snapshot, or its beginning. The empty text matches all. */
  readonly wanted: string;
  /** The volume ids of the cluster that is restored, which identify its own snapshots. */
  readonly volumes: readonly string[];
  /** Must read the snapshot to its end, because only the checksum there shows that all lines are right. */
  readonly read: (name: string) => Promise<T>;
  /** Called for each damaged snapshot that would have been chosen. */
  readonly onDamaged: (problem: string) => void;
  readonly onNote: (text: string) => void;
}

/**
 * Chooses the snapshot to restore. Rejects with NOT_FOUND or CORRUPT, and with PRECONDITION_FAILED if only
 * a person can choose.
 */
export async function findSnapshot<T>(target: Target, query: SnapshotQuery<T>): Promise<{ name: string; lines: T }> {
  const catalog = await readCatalog(target);
  const ownCluster = clusterWith(query.volumes, catalog);
  let candidates = matchingName(catalog, query.wanted);
  while (candidates.length > 0) {
    const entry = nextToTry(candidates, ownCluster);
    try {
      if (entry.error) throw entry.error;
      const lines = await query.read(entry.name);
      const skipped = laterThan(entry, candidates);
      if (skipped.some(({ isEmpty }) => isEmpty)) {
        query.onNote("skipped later snapshots without objects; --snapshot names one");
      }
      noteCaveats(entry, catalog, ownCluster, query);
      return { name: entry.name, lines };
    } catch (error) {
      // Only damage justifies older data. After any other error, the snapshot may be intact.
      if (!hasCode(error, "CORRUPT") || candidates.length === 1) throw error;
      query.onDamaged(error.message);
      candidates = candidates.filter((candidate) => candidate !== entry);
    }
  }
  const names = catalog.slice(-SHOWN_COUNT).map(({ name }) => name);
  throw new CaskError("NOT_FOUND", `${target.name} has no such snapshot: there are ${names.join(", ") || "none"}`);
}

/** An exact name wins. Snapshots that a person has copied or renamed match a prefix only if no others do. */
function matchingName(catalog: readonly CatalogEntry[], wanted: string): CatalogEntry[] {
  const exact = catalog.filter(({ name }) => name === wanted);
  if (exact.length > 0) return exact;
  const matches = catalog.filter(({ name }) => name.startsWith(wanted));
  const originals = matches.filter(hasGeneratedName);
  return originals.length > 0 ? originals : matches;
}

/**
 * Returns the best candidate, unless a later one is unreadable. That one might have been the right choice, so it is
 * returned first: its error must reach the operator before older data is restored.
 */
function nextToTry(candidates: readonly CatalogEntry[], ownCluster: string | undefined): CatalogEntry {
  const newest = candidates.at(-1) as CatalogEntry;
  if (newest.error) return newest;
  const best = chooseAmongNonEmpty(candidates, ownCluster) ?? newest;
  const unreadable = laterThan(best, candidates).findLast(({ error }) => error);
  return unreadable ?? best;
}

function laterThan(entry: CatalogEntry, entries: readonly CatalogEntry[]): CatalogEntry[] {
  return entries.slice(entries.indexOf(entry) + 1);
}

/** Tells the operator why the chosen snapshot may not have everything that they expect. */
function noteCaveats(
  chosen: CatalogEntry,
  catalog: readonly CatalogEntry[],
  ownCluster: string | undefined,
  { wanted, volumes, onNote }: SnapshotQuery<unknown>,
): void {
  const areVolumesKnown = Boolean(chosen.volumes?.length) && volumes.length > 0;
  if (areVolumesKnown && chosen.cluster !== ownCluster) {
    onNote(`${chosen.name} is from another cluster, or from before this one lost all its disks`);
  }
  if (chosen.partial) {
    onNote(`${chosen.name} is partial; if something stays missing, restore an earlier --snapshot too`);
  }
  if (chosen.name === wanted) return;
  const fullest = sinceAccepted(chosen, catalog).reduce(fuller, chosen);
  if (fullest !== chosen) {
    onNote(`an earlier snapshot has more objects or blobs; to restore them, add --snapshot ${fullest.name}`);
  }
}

/** Returns the snapshot with more objects and blobs. If either has no totals, as in version 0.2, returns `a`. */
function fuller(a: CatalogEntry, b: CatalogEntry): CatalogEntry {
  const countOf = ({ files = Number.NaN, blobs = 0 }: CatalogEntry) => files + blobs;
  return countOf(b) > countOf(a) ? b : a;
}

/**
 * Returns the newest snapshot with data, if there is one. Throws PRECONDITION_FAILED if the choice is ambiguous.
 *
 * Scheduled backups keep running after a loss, so the newest snapshot may record the loss rather than the data. Only
 * the operator knows whether a shrunk snapshot or its predecessor is wanted, or which of several clusters.
 */
function chooseAmongNonEmpty(
  candidates: readonly CatalogEntry[],
  ownCluster: string | undefined,
): CatalogEntry | undefined {
  const nonEmpty = candidates.filter(({ isEmpty, error }) => !isEmpty && !error);
  // A cluster whose snapshots have all shrunk may be the replacement for any of the other clusters.
  const isEstablished = candidates.some(({ cluster, shrunk }) => cluster === ownCluster && !shrunk);
  const newest = newestByCluster(nonEmpty, isEstablished ? ownCluster : undefined);
  const beforeLoss = nonEmpty.filter(({ name }) => newest.some(({ shrunk, previous }) => shrunk && previous === name));
  const choices = nonEmpty.filter((entry) => newest.includes(entry) || beforeLoss.includes(entry));
  if (choices.length <= 1) return choices[0];

  const why =
    beforeLoss.length > 0
      ? "the last snapshot lacks many objects of an earlier one"
      : "several clusters use this target";
  const lines = choices.map((entry) => `  --snapshot ${entry.name}  ${describeSnapshot(entry, ownCluster)}`);
  throw new CaskError("PRECONDITION_FAILED", [`nothing was restored, because ${why}. Choose:`, ...lines].join("\n"));
}

/**
 * Returns the newest snapshot of the preferred cluster. If that has none, returns the newest of each cluster, except
 * those from which a later cluster was restored.
 */
function newestByCluster(entries: readonly CatalogEntry[], preferredCluster: string | undefined): CatalogEntry[] {
  const preferred = entries.findLast(({ cluster }) => cluster === preferredCluster);
  if (preferred) return [preferred];
  const byCluster = new Map<string, CatalogEntry>();
  for (const entry of entries) byCluster.set(entry.cluster, entry);
  const newest = [...byCluster.values()];
  const continued = new Set(newest.map(({ origin }) => origin));
  return newest.filter(({ name }) => !continued.has(name));
}

function describeSnapshot({ files, bytes = 0, cluster }: CatalogEntry, own: string | undefined): string {
  if (files === undefined) return "made by version 0.2";
  const whose = cluster === own ? "this cluster" : "another cluster, or lost disks";
  return `${formatCount(files, "file")}, ${formatBytes(bytes)}, from ${whose}`;
}
