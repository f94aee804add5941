import { statusOf } from "./client.ts";
import type { Outcome, Tally } from "./tally.ts";

/** Only for requests that hang. A loaded machine stays far below it. */
const OPERATION_TIMEOUT_MS = 180_000;

/** Records the work of a round. Every error is a violation, after which no more work begins. */
export class Recorder {
  readonly violations: string[] = [];
  /** One line for each operation, to find out what ran beside a violation. */
  readonly journal: string[] = [];
  private readonly tally: Tally;

  constructor(tally: Tally) {
    this.tally = tally;
  }

  get hasViolation(): boolean {
    return this.violations.length > 0;
  }

  async step(name: string, work: () => Promise<void>): Promise<void> {
    if (!this.hasViolation) await work().catch((error: unknown) => this.report(name, error));
  }

  async operation(name: string, subject: string, work: () => Promise<Outcome>): Promise<Outcome> {
    if (this.hasViolation) return "skipped";
    const begun = new Date().toISOString();
    const description = `${name} (${subject})`;
    const outcome = await withTimeout(work()).catch((error: unknown) => this.report(description, error));
    this.tally.add(name, outcome);
    this.journal.push(`${begun} ${new Date().toISOString()} ${description}: ${outcome}`);
    return outcome;
  }

  private report(description: string, error: unknown): Outcome {
    const status = statusOf(error);
    // The S3 API gives Amazon's message, and cask's reason as `Advice`.
    const { Advice } = error as { Advice?: string };
    const details = [status && `status ${status}`, String(error), Advice].filter(Boolean).join(", ");
    this.violations.push(`${new Date().toISOString()} ${description}: ${details}`);
    return "violation";
  }
}

function withTimeout<T>(work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no result in ${OPERATION_TIMEOUT_MS} ms`)), OPERATION_TIMEOUT_MS);
    work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
