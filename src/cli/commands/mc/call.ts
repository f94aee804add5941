import { once } from "node:events";
import type { Environment } from "../../../config/config.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { fieldsOf, messageOf } from "../../../core/errors.ts";
import { linesOfError, printJson, printLines } from "../output.ts";
import { type ObsoleteForm, ObsoleteFormError } from "./obsolete.ts";

export interface ProcessIo {
  readonly env: Environment;
  readonly clock: Clock;
  readonly stdin: () => NodeJS.ReadableStream;
  readonly stdout: NodeJS.WritableStream;
  readonly stderr: NodeJS.WritableStream;
}

/** One run of `cask mc`: its flags and its output. Scripts search that output, so it has mc's wording. */
export class Call {
  readonly flags = new Map<string, string[]>();
  readonly io: ProcessIo;
  obsoleteForm: ObsoleteForm | undefined;
  exitCode = 0;

  constructor(io: ProcessIo) {
    this.io = io;
  }

  value(flag: string): string | undefined {
    return this.flags.get(flag)?.at(-1);
  }

  has(flag: string): boolean {
    return /^(true|1)$/i.test(this.value(flag) ?? "");
  }

  /** Writes the data of an object, or a text that has nothing from a user. */
  async write(data: string | Uint8Array): Promise<void> {
    if (!this.io.stdout.write(data)) await once(this.io.stdout, "drain");
  }

  async print(json: object, ...lines: string[]): Promise<void> {
    const { stdout } = this.io;
    const hasRoom = this.has("json") ? printJson(stdout, { status: "success", ...json }) : printLines(stdout, lines);
    if (!hasRoom) await once(stdout, "drain");
  }

  warn(text: string, error?: unknown): void {
    printLines(this.io.stderr, linesOfError(error, `mc (cask): ${text}`));
  }

  async fail(error: unknown, subject?: string): Promise<void> {
    if (error instanceof ObsoleteFormError && error.exitCode === 0) return this.warn(error.message);
    this.exitCode = 1;
    const { Code } = fieldsOf(error);
    const message = `${subject ? `\`${subject}\`: ` : ""}${messageOf(error)}${Code ? ` (${Code})` : ""}`;
    if (!this.has("json")) return this.warn(`<ERROR> ${message}`, error);
    await this.print({ status: "error", error: { message, cause: { message: messageOf(error), error: { Code } } } });
  }
}

/** Makes a command that goes on with its other targets when one fails. */
export function forEachTarget(work: (call: Call, target: string) => Promise<void>) {
  return async (call: Call, ...targets: string[]): Promise<void> => {
    for (const target of targets) await work(call, target).catch((error: unknown) => call.fail(error, target));
  };
}

/** Returns a rejection handler that swallows these error codes of S3 or of the system, and rethrows all others. */
export function unless(...codes: string[]) {
  return (error: unknown): undefined => {
    const { name, code } = fieldsOf(error);
    if (!codes.some((each) => each === name || each === code)) throw error;
  };
}
