import { appendFileSync } from "node:fs";
import { relative } from "node:path";

interface FileResult {
  readonly testFilePath: string;
  readonly numFailingTests: number;
  readonly testExecError?: unknown;
}

/** A reporter for Jest that appends the name of each failed test file to the file `failures`. */
class CiFailures {
  private readonly failures: string;

  constructor(_globalConfig: unknown, options: { readonly failures: string }) {
    this.failures = options.failures;
  }

  onTestResult(_test: unknown, { testFilePath, numFailingTests, testExecError }: FileResult): void {
    if (numFailingTests > 0 || testExecError) appendFileSync(this.failures, `${relative("", testFilePath)}\n`);
  }
}

export { CiFailures as "module.exports" };
