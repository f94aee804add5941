/**
 * Keeps lost standalone blobs in the backup. They have no metadata that would keep them listed, so each snapshot takes
 * them over from the one before.
 */

import type { MissingBlobsAnswer } from "../../api/schemas/backup.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { hasCode } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { hexOf, type Key, keyOfHex } from "../../core/key.ts";
import { KeyTable } from "../../dht/storage/key-table.ts";
import { type BlobList, listsAfter, readBlobLists } from "./changes/blob-lists.ts";
import type { Contents } from "./contents.ts";
import { readSnapshot } from "./snapshot.ts";
import type { CatalogEntry } from "./snapshots/catalog.ts";
import type { Target } from "./targets/target.ts";

/** The node asks all members twice about each hash before it answers. */
const REPORT_COUNT = 500;

export interface MissingBlobsOptions {
  readonly cask: Cask;
  readonly target: Target;
  /** The snapshots of this cluster, the oldest first. */
  readonly snapshots: readonly CatalogEntry[];
  /** The blob lists of this cluster. They must have been written before the cluster listed its blobs. */
  readonly blobLists: readonly BlobList[];
  readonly contents: Contents;
  /** The blobs that `cask lost` lists. */
  readonly reported: readonly Key[];
  readonly acceptsLoss: boolean;
  readonly onNote?: ((text: string) => void) | undefined;
}

/**
 * Adds the missing blobs that the target has to `listed`, unless an operator or a clean-up has deleted them, or the
 * operator accepts their loss.
 */
export async function keepMissingBlobs(listed: KeyTable, options: MissingBlobsOptions): Promise<void> {
  const { cask, target, snapshots, blobLists, contents, reported, acceptsLoss, onNote } = options;
  const missing = await savedBlobs(target, { snapshots, blobLists }, (key) => !listed.has(key));
  for (const key of reported) missing.insert(key);

  // Operators also pass --accept-loss after deleting on purpose, so it covers only what they could have known.
  if (acceptsLoss) {
    const countBefore = missing.count;
    for await (const answer of report(cask, reported, true)) for (const key of answer.given_up) missing.delete(key);
    const count = countBefore - missing.count;
    if (count > 0) onNote?.(`gave up ${formatCount(count, "lost blob")}, which only older snapshots may still have`);
  }
  for await (const answer of report(cask, missing.keys(), false)) {
    for (const key of answer.given_up) missing.delete(key);
  }
  if (missing.count === 0) return;

  let kept = 0;
  for (const key of missing.keys()) {
    if (!contents.has(hexOf(key)) && !contents.isArchived(hexOf(key))) continue;
    listed.insert(key);
    kept++;
  }
  onNote?.(
    `WARNING: the cluster can't read ${formatCount(missing.count, "blob")} stored by hash. ` +
      `The snapshot keeps ${kept} of them from earlier backups, and "cask restore" restores those`,
  );
}

/** Returns the wanted ones among the blobs of the newest intact snapshot, and of the blob lists that add to it. */
export async function savedBlobs(
  target: Target,
  { snapshots, blobLists }: Pick<MissingBlobsOptions, "snapshots" | "blobLists">,
  isWanted: (key: Key) => boolean,
): Promise<KeyTable> {
  const wantedIn = async (lists: readonly BlobList[]) => {
    const wanted = new KeyTable();
    for (const key of (await readBlobLists(target, lists)).blobs.keys()) if (isWanted(key)) wanted.insert(key);
    return wanted;
  };
  for (const snapshot of snapshots.toReversed()) {
    try {
      const wanted = await wantedIn(listsAfter(snapshot, blobLists));
      if (snapshot.blobs === 0) return wanted;
      for await (const saved of readSnapshot(target, snapshot.name)) {
        const key = saved.kind === "blob" ? keyOfHex(saved.blob) : undefined;
        if (key && isWanted(key)) wanted.insert(key);
      }
      return wanted;
    } catch (error) {
      // Only the checksum at its end reveals a damaged snapshot, so a malformed hash may come first.
      if (!(["CORRUPT", "BAD_KEY", "NOT_FOUND"] as const).some((code) => hasCode(error, code))) throw error;
    }
  }
  return wantedIn(blobLists);
}

/** Lets the cluster verify that saved blobs are lost, so that its status and `cask lost` show them. */
export async function reportMissingBlobs(cask: Cask, missing: Iterable<Key>): Promise<void> {
  for await (const _answer of report(cask, missing, false));
}

/** Tells the cluster which blobs are missing. Yields its answer to each batch. */
async function* report(cask: Cask, missing: Iterable<Key>, acceptsLoss: boolean): AsyncGenerator<MissingBlobsAnswer> {
  let batch: Key[] = [];
  for (const key of missing) {
    if (batch.push(key) < REPORT_COUNT) continue;
    yield await reportBatch(cask, batch, acceptsLoss);
    batch = [];
  }
  if (batch.length > 0) yield await reportBatch(cask, batch, acceptsLoss);
}

function reportBatch(cask: Cask, keys: readonly Key[], acceptsLoss: boolean): Promise<MissingBlobsAnswer> {
  const body = () => new Blob([JSON.stringify({ keys, accept_loss: acceptsLoss })], { type: "application/json" });
  return cask.requests.json(pathTo("blobs-missing"), { method: "POST", body });
}
