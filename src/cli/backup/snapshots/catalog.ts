import { inOrder } from "../../../core/async/concurrently.ts";
import { CaskError } from "../../../core/errors.ts";
import { type Header, listSnapshots, readBeginning, snapshotMs, snapshotPath } from "../snapshot.ts";
import { type Target, unfoundFile } from "../targets/target.ts";

const CONCURRENCY = 8;

/** A snapshot, as its first lines describe it. */
export interface CatalogEntry extends Partial<Header> {
  readonly name: string;
  readonly number: number;
  /** The cluster's id. It is empty for snapshots of version 0.2, and for the later ones of their cluster. */
  readonly cluster: string;
  /** Whether the snapshot has no objects, blobs or bans. A restore skips it, and so would undo any ban in it. */
  readonly isEmpty: boolean;
  /** Why the snapshot can't be read: CORRUPT, BAD_ROOT or STORAGE_FAILED. Only its name is known then. */
  readonly error?: CaskError;
}

/**
 * Returns all snapshots in the order in which they were made, whatever the clocks said. Leaves out
 * files of other programs, and calls `onForeign` for each. Only an erasure changes a snapshot, so the `known` ones are
 * not read again.
 */
export async function readCatalog(
  target: Target,
  onForeign?: (text: string) => void,
  known: readonly CatalogEntry[] = [],
): Promise<CatalogEntry[]> {
  const read = async (name: string) =>
    known.find((entry) => entry.name === name && !entry.error) ?? entryOf(target, name);
  const entries: CatalogEntry[] = [];
  for await (const entry of inOrder(await listSnapshots(target), CONCURRENCY, read)) {
    if (!entry) continue;
    if (entry.error?.code === "CORRUPT" && !hasGeneratedName(entry)) {
      onForeign?.(`ignored ${snapshotPath(entry.name)}: it is not a snapshot`);
    } else if (entry.error) {
      // An unreadable snapshot has no known number, so it stays behind the one that precedes it by name.
      entries.push({ ...entry, number: entries.at(-1)?.number ?? 0 });
    } else {
      entries.push(entry);
    }
  }
  return entries.sort((a, b) => Number(hasGeneratedName(a)) - Number(hasGeneratedName(b)) || a.number - b.number);
}

/** False for a snapshot that a person has copied or renamed. */
export function hasGeneratedName({ name }: Pick<CatalogEntry, "name">): boolean {
  return Number.isFinite(snapshotMs(name));
}

/** Returns the time as of which a snapshot has the objects, or NaN for a renamed snapshot of a release before 0.6. */
export function stateMsOf({ name, listedMs }: CatalogEntry): number {
  return listedMs ?? snapshotMs(name);
}

/** Returns the readable snapshots that cask has made of one cluster. */
export function snapshotsOf<Entry extends CatalogEntry>(
  cluster: string | undefined,
  entries: readonly Entry[],
): Entry[] {
  return entries.filter((entry) => entry.cluster === cluster && hasGeneratedName(entry) && !entry.error);
}

/** Returns null if a removal has deleted the snapshot since it was listed. A 404 alone does not prove that. */
async function entryOf(target: Target, name: string): Promise<CatalogEntry | null> {
  const unknown = { number: 0, cluster: "" };
  try {
    return { ...unknown, ...(await readBeginning(target, name)), name };
  } catch (error) {
    if (!(error instanceof CaskError)) throw error;
    if (error.code !== "NOT_FOUND") return { ...unknown, name, isEmpty: false, error };
    const isStillListed = (await listSnapshots(target)).includes(name);
    return isStillListed ? { ...unknown, name, isEmpty: false, error: unfoundFile(target, snapshotPath(name)) } : null;
  }
}
