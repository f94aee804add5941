import { CaskError, hasCode } from "../../core/errors.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import type { Target } from "../target.ts";
import { clusterWith, type Entry, hasOwnName, readCatalog, sinceAccepted } from "./catalog.ts";

const SHOWN_COUNT = 20;

export interface Search<T> {
  /** The beginning of the name. */
  readonly wanted: string;
  /** Of the cluster that is restored. */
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
export async function findSnapshot<T>(target: Target, search: Search<T>): Promise<{ name: string; lines: T }> {
  const { wanted, volumes, onNote } = search;
  const catalog = await readCatalog(target);
  const own = clusterWith(volumes, catalog);
  let matching = catalog.filter(({ name }) => name.startsWith(wanted));
  if (matching.some(({ name }) => name === wanted)) matching = matching.filter(({ name }) => name === wanted);
  else if (matching.some(hasOwnName)) matching = matching.filter(hasOwnName);
  while (matching.length > 0) {
    const last = matching.at(-1) as Entry;
    const chosen = last.error ? last : choose(matching, own);
    const later = matching.slice(matching.indexOf(chosen) + 1);
    const entry = later.findLast(({ error }) => error) ?? chosen;
    try {
      if (entry.error) throw entry.error;
      const lines = await search.read(entry.name);
      if (later.some(({ isEmpty }) => isEmpty)) onNote("skipped later snapshots without objects; --snapshot names one");
      if (entry.volumes?.length && volumes.length > 0 && entry.cluster !== own) {
        onNote(`${entry.name} is from another cluster, or from before this one lost all its disks`);
      }
      if (entry.partial)
        onNote(`${entry.name} is partial; if something stays missing, restore an earlier --snapshot too`);
      const larger = entry.name === wanted ? entry : sinceAccepted(entry, catalog).reduce(fuller, entry);
      if (larger !== entry) {
        onNote(`an earlier snapshot has more objects or blobs; to restore them, add --snapshot ${larger.name}`);
      }
      return { name: entry.name, lines };
    } catch (error) {
      if (!hasCode(error, "CORRUPT") || matching.length === 1) throw error;
      search.onDamaged(error.message);
      matching = matching.filter((each) => each !== entry);
    }
  }
  const names = catalog.slice(-SHOWN_COUNT).map(({ name }) => name);
  throw new CaskError("NOT_FOUND", `${target.name} has no such snapshot: there are ${names.join(", ") || "none"}`);
}

/** Snapshots of version 0.2 have no totals, so `a` stays. */
function fuller(a: Entry, b: Entry): Entry {
  const countOf = ({ files = Number.NaN, blobs = 0 }: Entry) => files + blobs;
  return countOf(b) > countOf(a) ? b : a;
}

/** The newest one with files: of this cluster, or else of the only other one that no later cluster continues. */
function choose(entries: readonly Entry[], own: string | undefined): Entry {
  const filled = entries.filter(({ isEmpty, error }) => !isEmpty && !error);
  const newest = [...new Map(filled.map((entry) => [entry.cluster, entry])).values()];
  // If all its snapshots have shrunk, it may be new nodes for any of the other clusters.
  const isSettled = entries.some(({ cluster, shrunk }) => cluster === own && !shrunk);
  const ours = newest.filter(({ cluster }) => cluster === own && isSettled);
  const open = ours.length > 0 ? ours : newest.filter(({ name }) => !newest.some(({ origin }) => origin === name));
  const before = filled.filter(({ name }) => open.some(({ shrunk, previous }) => shrunk && previous === name));
  const choices = filled.filter((entry) => open.includes(entry) || before.includes(entry));
  if (choices.length <= 1) return choices[0] ?? (entries.at(-1) as Entry);
  const why =
    before.length > 0 ? "the last snapshot lacks many objects of an earlier one" : "several clusters use this target";
  const lines = choices.map((entry) => `  --snapshot ${entry.name}  ${described(entry, own)}`);
  throw new CaskError("PRECONDITION_FAILED", [`nothing was restored, because ${why}. Choose:`, ...lines].join("\n"));
}

function described({ files, bytes = 0, cluster }: Entry, own: string | undefined): string {
  if (files === undefined) return "made by version 0.2";
  const whose = cluster === own ? "this cluster" : "another cluster, or lost disks";
  return `${formatCount(files, "file")}, ${formatBytes(bytes)}, from ${whose}`;
}
