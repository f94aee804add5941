import { CaskError } from "../../../core/errors.ts";
import { formatCount } from "../../../core/format.ts";
import { type Key, keyOfHex } from "../../../core/key.ts";
import { HAS_KEYS_MAX_COUNT } from "../../../core/limits.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import type { Saved } from "../lines.ts";
import type { Listed } from "../listing.ts";
import type { RestoreRun } from "./restore-run.ts";

export interface BanSources {
  /** The cluster's listing from before the restore. */
  readonly metadata: AsyncIterable<Listed>;
  readonly presentBlobs: KeyTable;
  /** Why the cluster may have more than `presentBlobs`. */
  readonly blobsDoubt: string | undefined;
  /** Whether the cluster has all changes of the restored state. */
  readonly hasState: () => Promise<boolean>;
}

/**
 * Bans the blobs that a saved state has banned, and resolves with how many bans are new.
 *
 * A ban deletes a blob for good, and the backup may have no copy of it. So a cluster that has all changes of the state
 * gets no ban: if it lacks one, an operator has lifted that since. In any other cluster, only `replace` bans a blob
 * that is stored there, or may be.
 */
export async function restoreBans(run: RestoreRun, lines: AsyncIterable<Saved>, sources: BanSources): Promise<number> {
  const missing = new KeyTable();
  for await (const line of lines) if (line.kind === "ban") missing.insert(keyOfHex(line.ban));
  if (missing.count === 0) return 0;
  for await (const line of sources.metadata) if (line.kind === "ban") missing.delete(keyOfHex(line.ban));
  if (missing.count === 0 || (await sources.hasState())) return 0;

  const { replace } = run.options;
  if (sources.blobsDoubt !== undefined && !replace) {
    const bans = formatCount(missing.count, "ban");
    run.addProblem(`left out ${bans}: ${sources.blobsDoubt}. Repeat the restore when all nodes run`, missing.count);
    return 0;
  }
  let count = 0;
  let batch: Key[] = [];
  for (const key of missing.keys()) {
    if (sources.presentBlobs.has(key) && !replace) {
      run.addProblem(
        `${key} is banned in the backup, but the cluster serves it. Run "cask rm ${key}", or use --replace`,
      );
    } else if (batch.push(key) === HAS_KEYS_MAX_COUNT) {
      count += await ban(run, batch);
      batch = [];
    }
  }
  return batch.length > 0 ? count + (await ban(run, batch)) : count;
}

/** Sends many bans at once, because for each request the node scans its metadata for objects that have such a blob. */
async function ban(run: RestoreRun, keys: readonly Key[]): Promise<number> {
  const { onPlanned } = run.options;
  try {
    if (onPlanned) for (const key of keys) await onPlanned(`the ban of ${key}`);
    else await run.sender.sendLine({ bans: { keys } });
    return keys.length;
  } catch (error) {
    if (!(error instanceof CaskError) || error.code !== "BAD_REQUEST") throw error;
    run.addProblem(`left out ${formatCount(keys.length, "ban")}: ${error.message}`, keys.length);
    return 0;
  }
}
