import type { BlobEntry, Cask } from "../../../client/cask-on-node.ts";
import type { CleanUp } from "../../../client/clean-up.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { hexOf, type Key } from "../../../core/key.ts";
import { MIB } from "../../../core/limits.ts";
import type { KeyTable } from "../../../dht/storage/key-table.ts";
import type { Terminal } from "../terminal.ts";
import { type Outcome, Tally } from "./tally.ts";

/** Nodes read what they mark or delete, and must answer each batch within the client's timeout. */
const BATCH_MAX = { count: 1_000, bytes: 1_024 * MIB };

const PROGRESS_EVERY_MS = 5_000;

export interface PassesOptions {
  readonly cask: Cask;
  readonly terminal: Terminal;
  readonly cleanUp: CleanUp;
  readonly hashes: KeyTable;
  readonly listAgeMs: number;
  readonly clock: Clock;
}

/** Each pass lists the blobs again, so the command holds only its own list in memory. */
export class Passes {
  private readonly options: PassesOptions;

  constructor(options: PassesOptions) {
    this.options = options;
  }

  /** Only compares the blobs with the list. `stored` gets the listed ones. */
  async count(stored?: KeyTable): Promise<Tally> {
    const tally = new Tally();
    for await (const _batch of this.unusedBatches(tally, "counting", stored));
    return tally;
  }

  /** Asks what a run would do. */
  async preview(onOutcome?: (blob: BlobEntry, outcome: Outcome) => Promise<void>): Promise<Tally> {
    const tally = new Tally();
    for await (const batch of this.unusedBatches(tally, "checking")) {
      const outcomes = await this.send(batch, tally, { dryRun: true });
      for (const blob of batch) await onOutcome?.(blob, outcomes.get(blob.key) as Outcome);
    }
    return tally;
  }

  /** Marks and deletes. The caller has the tally even if this fails. */
  async run(tally: Tally): Promise<void> {
    for await (const batch of this.unusedBatches(tally, "cleaning up"))
      await this.send(batch, tally, { dryRun: false });
  }

  private async send(batch: readonly BlobEntry[], tally: Tally, { dryRun }: { readonly dryRun: boolean }) {
    const { cleanUp, listAgeMs } = this.options;
    const keys = batch.map(({ key }) => key);
    const { deleted, kept } = await cleanUp.delete(keys, { listAgeMs, dryRun });
    const outcomes = new Map<string, Outcome>(deleted.map((key) => [key, "deleted"]));
    for (const { key, reason, due } of kept) {
      outcomes.set(key, reason);
      if (due !== undefined) tally.noteDue(Date.parse(due));
    }
    for (const { key, size } of batch) tally.add(outcomes.get(key) as Outcome, size);
    return outcomes;
  }

  /** The last batch may be empty. */
  private async *unusedBatches(tally: Tally, activity: string, stored?: KeyTable): AsyncGenerator<BlobEntry[]> {
    const { cask, hashes } = this.options;
    const reportProgress = this.progressReporter(activity);
    let batch: BlobEntry[] = [];
    let batchBytes = 0;
    for await (const blob of cask.blobs()) {
      const key = blob.key as Key;
      reportProgress(key);
      if (hashes.has(key)) {
        tally.add("listed", blob.size);
        stored?.insert(key);
        continue;
      }
      tally.add("unused", blob.size);
      batch.push(blob);
      batchBytes += blob.size;
      if (batch.length < BATCH_MAX.count && batchBytes < BATCH_MAX.bytes) continue;
      yield batch;
      batch = [];
      batchBytes = 0;
    }
    yield batch;
  }

  /** Hashes are uniformly distributed, and listed in order, so the last one tells how far a pass has got. */
  private progressReporter(activity: string): (last: Key) => void {
    const { terminal, clock } = this.options;
    let reportedMs = clock.nowMs();
    return (last) => {
      if (clock.nowMs() < reportedMs + PROGRESS_EVERY_MS) return;
      reportedMs = clock.nowMs();
      const share = Number.parseInt(hexOf(last).slice(0, 4), 16) / 0x1_0000;
      terminal.note(`${activity}: ${Math.floor(100 * share)}%`);
    };
  }
}
