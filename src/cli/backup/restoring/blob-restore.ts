import { formatCount } from "../../../core/format.ts";
import { type Key, keyOfHex } from "../../../core/key.ts";
import type { KeyTable } from "../../../dht/storage/key-table.ts";
import type { Step } from "./object-restore.ts";
import type { Outcome, RestoreRun } from "./restore-run.ts";

/** Restores the standalone blobs that the cluster lacks, or has lost. */
export class BlobRestore {
  private readonly run: RestoreRun;
  private readonly present: KeyTable;
  /** The lost blobs that have not turned up in the snapshot so far. */
  private readonly unsavedLost: Set<Key>;

  constructor(run: RestoreRun, present: KeyTable, lost: readonly Key[]) {
    this.run = run;
    this.present = present;
    this.unsavedLost = new Set(lost);
  }

  stepFor(sha1: string): Step {
    return { run: () => this.restore(keyOfHex(sha1)), sizeBytes: this.run.sender.expectedBlobBytes() };
  }

  /** Call it after a whole state is restored. */
  reportUnsavedLosses(): void {
    const count = this.unsavedLost.size;
    if (count === 0) return;
    const advice = '"cask lost" lists them, and "cask restore TARGET sha1:…" searches all snapshots for one';
    this.run.addProblem(`the snapshot lacks ${formatCount(count, "lost or unavailable blob")}; ${advice}`, count);
  }

  private async restore(key: Key): Promise<Outcome> {
    const isLost = this.unsavedLost.delete(key);
    if (this.present.has(key) && !isLost) return "unchanged";
    return this.run.attempt(key, () => this.run.sender.sendBlob(key));
  }
}
