/** "conflict": another client got there first. "skipped": there was nothing to work on. */
export type Outcome = "ok" | "absent" | "conflict" | "skipped" | "violation";

/** Counts the outcomes of each kind of operation. */
export class Tally {
  readonly counts: Record<string, Record<Outcome, number>> = {};

  add(operation: string, outcome: Outcome): void {
    this.counts[operation] ??= { ok: 0, absent: 0, conflict: 0, skipped: 0, violation: 0 };
    this.counts[operation][outcome]++;
  }

  neverSucceeded(operations: readonly string[]): string[] {
    return operations.filter((operation) => !this.counts[operation]?.ok);
  }
}
