import type { Clock } from "../../../core/async/clock.ts";
import { RateLimit } from "../../../core/async/rate-limit.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { ClusterInfo } from "../cluster-info.ts";
import type { RestoreOptions } from "./restore-options.ts";
import { Sender } from "./sender.ts";

export type Outcome = "restored" | "unchanged" | "newer" | "expired" | "deleted" | "problems";

/** What all parts of one restore share: its options, its connection to the cluster, and what it tells the operator. */
export class RestoreRun {
  readonly options: RestoreOptions;
  readonly clock: Clock;
  readonly sender: Sender;
  readonly hasWebIdentities: boolean;
  readonly counts: Record<Outcome, number> = {
    restored: 0,
    unchanged: 0,
    newer: 0,
    expired: 0,
    deleted: 0,
    problems: 0,
  };
  private readonly mentioned = new Set<string>();

  constructor(options: RestoreOptions, clock: Clock, info?: ClusterInfo) {
    this.hasWebIdentities = info?.hasWebIdentities === true;
    this.options = options;
    this.clock = clock;
    this.sender = new Sender(options.cask, options.target, new RateLimit(options.bytesPerSecond, clock));
  }

  get isDry(): boolean {
    return this.options.onPlanned !== undefined;
  }

  note(text: string): void {
    this.options.onNote?.(text);
  }

  /** Reports a problem that is no item's outcome, so that the exit code shows it. */
  addProblem(text: string, count = 1): void {
    this.counts.problems += count;
    this.options.onProblem(text);
  }

  /** Reports why an item is not restored, and returns its outcome. */
  failure(what: string, reason: string): "problems" {
    this.options.onProblem(`${what}: ${reason}`);
    return "problems";
  }

  /** True only once for each topic and bucket, so that what concerns a million objects is said for one of them. */
  isFirstMention(topic: string, bucket: string): boolean {
    const key = `${bucket}/${topic}`;
    const isFirst = !this.mentioned.has(key);
    this.mentioned.add(key);
    return isFirst;
  }

  /** Restores one item, and reports its failure as a problem. Throws errors that would affect all items. */
  async attempt(what: string, work: () => Promise<unknown>, detail = ""): Promise<Outcome> {
    const { onPlanned } = this.options;
    try {
      await (onPlanned ? onPlanned(what + detail) : work());
      return "restored";
    } catch (error) {
      if (hasCode(error, "PRECONDITION_FAILED")) return "newer";
      if (hasCode(error, "DELETED")) return "deleted";
      const concernsOneItem = error instanceof CaskError && !error.retry;
      if (!concernsOneItem || hasCode(error, "FORBIDDEN") || hasCode(error, "UNAUTHORIZED")) throw error;
      return this.failure(what, messageOf(error));
    }
  }
}
