import { appendFileSync, readFileSync } from "node:fs";
import { relative } from "node:path";

interface FileResult {
  readonly testFilePath: string;
  readonly testResults: ReadonlyArray<{ readonly fullName: string; readonly status: string }>;
}

/** A reporter for Jest that fails the run if a test did not run, unless the file `allowedSkips` lists it. */
class SkipGuard {
  private readonly allowedSkips: string;
  private readonly failures: string | undefined;
  private error: Error | undefined;

  constructor(_globalConfig: unknown, options: { readonly allowedSkips: string; readonly failures?: string }) {
    this.failures = options.failures;
    this.allowedSkips = options.allowedSkips;
  }

  onRunComplete(_contexts: unknown, run: { readonly testResults: readonly FileResult[] }): void {
    const allowed = readFileSync(this.allowedSkips, "utf8").split("\n");
    const unexpected = run.testResults.flatMap(skippedTests).filter((name) => !allowed.includes(name));
    if (unexpected.length === 0) return;
    if (this.failures) appendFileSync(this.failures, unexpected.map((name) => `${name.split(": ")[0]}\n`).join(""));
    const advice = `These tests were skipped. Install what they need, or list them in ${this.allowedSkips}:`;
    this.error = new Error([advice, ...unexpected].join("\n"));
    // Jest takes only its exit code from the error.
    process.stderr.write(`\n${this.error.message}\n`);
  }

  getLastError(): Error | undefined {
    return this.error;
  }
}

function skippedTests({ testFilePath, testResults }: FileResult): string[] {
  return testResults
    .filter(({ status }) => status !== "passed" && status !== "failed")
    .map(({ fullName }) => `${relative("", testFilePath)}: ${fullName}`);
}

export { SkipGuard as "module.exports" };
