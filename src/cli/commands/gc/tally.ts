import type { KeptBlob } from "../../../client/clean-up.ts";
import { formatBytes, formatCount } from "../../../core/format.ts";
import { localTime } from "../times.ts";

export interface Amount {
  count: number;
  bytes: number;
}

/** What becomes of a blob that the list lacks. */
export type Outcome = "deleted" | KeptBlob["reason"];

/** What one pass over all blobs has found. `unused` are all that the list lacks, whatever their outcome. */
export class Tally {
  readonly amounts: Record<"listed" | "unused" | Outcome, Amount> = {
    listed: none(),
    unused: none(),
    deleted: none(),
    marked: none(),
    read: none(),
    recent: none(),
    used: none(),
    object: none(),
    unreadable: none(),
  };
  /** A list that is made after these times can delete the first, and all, of the marked blobs. */
  due: { readonly firstMs: number; readonly lastMs: number } | undefined;

  add(kind: keyof Tally["amounts"], sizeBytes: number): void {
    this.amounts[kind].count++;
    this.amounts[kind].bytes += sizeBytes;
  }

  noteDue(dueMs: number): void {
    const { firstMs = dueMs, lastMs = dueMs } = this.due ?? {};
    this.due = { firstMs: Math.min(firstMs, dueMs), lastMs: Math.max(lastMs, dueMs) };
  }

  /** The share of the stored blobs, or of their bytes, that the list lacks. */
  unusedShare(unit: keyof Amount): number {
    const { listed, unused } = this.amounts;
    return unused[unit] / (listed[unit] + unused[unit] || 1);
  }

  describeShare(): string {
    return `${percentOf(this.unusedShare("count"))} of the blobs and ${percentOf(this.unusedShare("bytes"))} of their bytes`;
  }

  describeList(): string[] {
    const { listed, unused } = this.amounts;
    return [`in the list: ${amountOf(listed)}`, `not in the list: ${amountOf(unused)}, ${this.describeShare()}`];
  }

  /** The blobs that this run marks, for the first time or again. */
  get newlyMarked(): Amount {
    const { marked, read } = this.amounts;
    return { count: marked.count + read.count, bytes: marked.bytes + read.bytes };
  }

  describeOutcome(isPreview: boolean): string[] {
    const { deleted, read, recent, used, unreadable } = this.amounts;
    const lines = [];
    if (read.count > 0) {
      const problem = `the list lacks ${amountOf(read)} that clients have read since the last run`;
      lines.push(`WARNING: ${problem}. Check that it covers all services`);
    }
    if (used.count > 0) lines.push(`kept ${amountOf(used)} that came into use meanwhile`);
    if (unreadable.count > 0) lines.push(`kept ${amountOf(unreadable)} of which a replica can't be read`);
    if (recent.count > 0) lines.push(`${amountOf(recent)} marked too recently for this list`);
    lines.push(`${isPreview ? "would mark" : "marked"} ${amountOf(this.newlyMarked)}`);
    lines.push(`${isPreview ? "would delete" : "deleted"} ${amountOf(deleted)}`);
    return this.due ? [...lines, describeDue(this.due)] : lines;
  }
}

function describeDue({ firstMs, lastMs }: NonNullable<Tally["due"]>): string {
  const all = `a list that is made after ${timeOf(lastMs)} can delete the marked blobs`;
  return lastMs - firstMs < 3_600_000 ? all : `${all}, and the first of them after ${timeOf(firstMs)}`;
}

function timeOf(ms: number): string {
  return localTime(new Date(Math.ceil(ms / 1_000) * 1_000));
}

function none(): Amount {
  return { count: 0, bytes: 0 };
}

/** Rounds up, so that a share above a limit never looks equal to it. */
export function percentOf(share: number): string {
  return `${Math.ceil(Number((1_000 * share).toFixed(9))) / 10}%`;
}

export function amountOf({ count, bytes }: Amount): string {
  return `${formatCount(count, "blob")} (${formatBytes(bytes)})`;
}
