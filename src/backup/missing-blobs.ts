/**
 * Keeps lost standalone blobs in the backup. They have no metadata that would keep them listed, so each snapshot takes
 * them over from the one before.
 */

import type { Cask } from "../client/cask-on-node.ts";
import { hasCode } from "../core/errors.ts";
import { type Key, keyOfHex } from "../core/key.ts";
import type { MissingBlobsAnswer } from "../protocol/backup.ts";
import { pathTo } from "../protocol/routes.ts";
import { KeyTable } from "../storage/key-table.ts";
import { readSnapshot } from "./snapshot.ts";
import type { CatalogEntry } from "./snapshots/catalog.ts";
import type { Target } from "./target.ts";

/** The node asks all members twice about each hash before it answers. */
const REPORT_COUNT = 500;

/** Returns the blobs of the newest intact snapshot that the cluster has not listed. */
export async function unlistedBlobs(
  target: Target,
  snapshots: readonly CatalogEntry[],
  listed: KeyTable,
): Promise<KeyTable> {
  for (const { name, blobs: count } of snapshots.toReversed()) {
    if (count === 0) break;
    try {
      const unlisted = new KeyTable();
      for await (const saved of readSnapshot(target, name)) {
        const key = "blob" in saved ? keyOfHex(saved.blob) : undefined;
        if (key && !listed.has(key)) unlisted.insert(key);
      }
      return unlisted;
    } catch (error) {
      // Only the checksum at its end reveals a damaged snapshot, so a malformed hash may come first.
      if (!(["CORRUPT", "BAD_KEY", "NOT_FOUND"] as const).some((code) => hasCode(error, code))) throw error;
    }
  }
  return new KeyTable();
}

/** Tells the cluster which blobs are missing. Yields those that no operator has deleted or given up. */
export async function* reportMissing(cask: Cask, missing: KeyTable, acceptsLoss: boolean): AsyncGenerator<Key> {
  let batch: Key[] = [];
  for (const key of missing.keys()) {
    if (batch.push(key) < REPORT_COUNT) continue;
    yield* await reportBatch(cask, batch, acceptsLoss);
    batch = [];
  }
  if (batch.length > 0) yield* await reportBatch(cask, batch, acceptsLoss);
}

async function reportBatch(cask: Cask, keys: readonly Key[], acceptsLoss: boolean): Promise<Key[]> {
  const body = () => new Blob([JSON.stringify({ keys, accept_loss: acceptsLoss })], { type: "application/json" });
  const response = await cask.requests.send(pathTo("blobs-missing"), { method: "POST", body });
  if (!response) return acceptsLoss ? [] : withoutDeleted(cask, keys);
  const givenUp = new Set(((await response.json()) as MissingBlobsAnswer).given_up);
  return keys.filter((key) => !givenUp.has(key));
}

/** A node before 0.7 takes no report, but answers 410 for a deleted blob. */
async function withoutDeleted(cask: Cask, keys: readonly Key[]): Promise<Key[]> {
  const statusOnly = async (url: string, init: RequestInit) => Response.json((await fetch(url, init)).status);
  const kept: Key[] = [];
  for (const key of keys) {
    const status = await cask.requests.json<number>(pathTo("file", key), { method: "HEAD", fetch: statusOnly });
    if (status !== 410) kept.push(key);
  }
  return kept;
}
