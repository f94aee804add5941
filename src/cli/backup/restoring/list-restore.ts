/** `cask restore --list`: brings back the standalone blobs that a list names, and nothing else. */

import { SystemClock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { type Key, keyOfHex } from "../../../core/key.ts";
import type { KeyTable } from "../../../dht/storage/key-table.ts";
import { ClusterLists } from "../cluster-lists.ts";
import { listSnapshots } from "../snapshot.ts";
import { findBlobs } from "../snapshots/find-blob.ts";
import type { Step } from "./object-restore.ts";
import { runSteps } from "./restore-lines.ts";
import type { RestoreOptions } from "./restore-options.ts";
import { RestoreRun } from "./restore-run.ts";

export interface ListRestoreOptions
  extends Pick<
    RestoreOptions,
    "cask" | "target" | "onPlanned" | "onNote" | "bytesPerSecond" | "clock" | "onProgress" | "onProblem"
  > {
  /** Called for each blob that neither the cluster nor the backup has. */
  readonly onMissing: (key: Key) => Promise<void>;
}

/** Each hash of the list counts in exactly one field. */
export interface ListRestoreResult {
  readonly restored: number;
  /** The cluster already had them. */
  readonly unchanged: number;
  /** The cluster or the backup bans them. */
  readonly deleted: number;
  /** Neither the cluster nor the backup has them. */
  readonly missing: number;
  /** The backup names them, but they could not be restored. */
  readonly problems: number;
}

/** Uses up `hashes`. It may be interrupted and repeated. Rejects with NOT_FOUND if the target has no snapshots. */
export async function restoreList(hashes: KeyTable, options: ListRestoreOptions): Promise<ListRestoreResult> {
  const { cask, target, onMissing } = options;
  if ((await listSnapshots(target)).length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  const run = new RestoreRun(options, options.clock ?? new SystemClock());
  await ClusterLists.use(cask, async (lists) => {
    await dropPresent(run, hashes, lists);
    if (hashes.count > 0) await dropBanned(run, hashes, lists);
  });

  let missing = 0;
  async function* steps(): AsyncGenerator<Step> {
    const { sender } = run;
    const query = { wanted: "", onNote: (text: string) => run.note(text) };
    for await (const { key, state, isBanned } of findBlobs(target, hashes, query)) {
      if (isBanned) {
        leaveOutBanned(run, key, "the backup");
      } else if (state) {
        yield { run: () => run.attempt(key, () => sender.sendBlob(key)), sizeBytes: sender.expectedBlobBytes() };
      } else {
        missing++;
        await onMissing(key);
      }
    }
  }
  await runSteps(run, steps());
  const { restored, unchanged, deleted, problems } = run.counts;
  return { restored, unchanged, deleted, missing, problems };
}

/** Asks for listings, because a download or a HEAD request would count as a client's use of the blob. */
async function dropPresent(run: RestoreRun, hashes: KeyTable, lists: ClusterLists): Promise<void> {
  const present = await lists.blobs((reason) =>
    run.note(`blobs that only unreachable nodes have count as absent: ${reason}`),
  );
  for (const key of (await lists.lost()).blobs) present.delete(key);
  for (const key of present.keys()) if (hashes.delete(key)) run.counts.unchanged++;
}

/** The cluster would refuse these anyway, but a dry run must know them too, and the backup may rightly lack them. */
async function dropBanned(run: RestoreRun, hashes: KeyTable, lists: ClusterLists): Promise<void> {
  for await (const line of await lists.metadata()) {
    if (line.kind !== "ban") continue;
    const key = keyOfHex(line.ban);
    if (hashes.delete(key)) leaveOutBanned(run, key, "the cluster");
  }
}

function leaveOutBanned(run: RestoreRun, key: Key, where: string): void {
  run.counts.deleted++;
  run.note(`left out ${key}, because ${where} has a ban of it`);
}
