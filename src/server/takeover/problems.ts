/** What a takeover can't keep, and how it tells the operator. */

import * as v from "valibot";
import { S3Error } from "../../api/s3/errors.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { type CaskError, fieldsOf, messageOf, systemCode } from "../../core/errors.ts";
import { formatCount, formatNumber } from "../../core/format.ts";
import { printable } from "../../core/printable.ts";

const SHOWN_MAX_COUNT = 200;
const LINE_MAX_CHARS = 2_000;

const RECIPE = `Give cask an empty folder, run MinIO beside it, and import its objects, settings and users (see docs/moving.md):
  cask import http://MINIO-HOST:9000
A copy with rclone or mc mirror would store encrypted objects as plaintext, and lose versions, dates and users.`;

const LEAVE_OUT =
  "Correct or remove these in MinIO, or set CASK_TAKEOVER_PARTIAL=true to leave them out (see docs/minio-reference.md).";

/** A problem that stops the start even with CASK_TAKEOVER_PARTIAL. */
export class Blocker extends Error {
  readonly advice: string;

  constructor(message: string, advice: string) {
    super(message);
    this.advice = advice;
  }
}

export function unsupportedFormat(what: string): Blocker {
  return new Blocker(`${what}, which cask can't read`, RECIPE);
}

/** Collects the problems of one pass over a volume, with bounded memory. */
export class Problems {
  count = 0;
  private readonly lines: string[] = [];
  private readonly blockers = new Set<string>();
  private readonly onProblem: ((line: string) => void) | undefined;

  constructor(onProblem?: (line: string) => void) {
    this.onProblem = onProblem;
  }

  add(subject: string, error: unknown): void {
    const line = shortLine(`${subject}: ${(error instanceof S3Error && error.advice) || messageOf(error)}`);
    const advice = error instanceof Blocker ? error.advice : adviceForSystem(error);
    if (this.count++ < SHOWN_MAX_COUNT || (advice && !this.blockers.has(advice))) this.lines.push(line);
    if (advice) this.blockers.add(advice);
    this.onProblem?.(line);
  }

  /** Returns undefined, and notes the problem, if `read` fails. */
  async attempt<T>(subject: string, read: () => T | Promise<T>): Promise<T | undefined> {
    try {
      return await read();
    } catch (error) {
      return void this.add(subject, error);
    }
  }

  /** What the operator must do before cask can start. Empty: nothing. */
  advice(isPartial: boolean): string[] {
    if (this.blockers.size > 0) return [...this.blockers];
    return this.count > 0 && !isPartial ? [LEAVE_OUT] : [];
  }

  /** Throws BAD_CONFIG with all problems, unless cask can start. */
  assertAcceptable(folder: string, isPartial: boolean): void {
    const advice = this.advice(isPartial);
    const hidden = this.count - this.lines.length;
    if (advice.length === 0) return;
    const more = hidden > 0 ? [`and ${formatNumber(hidden)} more, which "cask server --dry-run" lists`] : [];
    const list = [...this.lines, ...more].map((line) => `  ${line}`);
    throw refusal(folder, [`It has ${formatCount(this.count, "problem")}:`, ...list, ...advice].join("\n"));
  }
}

/** A file that can't be read for another reason than damage may be intact, and must not be left out. */
function adviceForSystem(error: unknown): string | undefined {
  const isOfSystem = fieldsOf(error)["syscall"] !== undefined;
  if (!isOfSystem || /^E(NOENT|NOTDIR|LOOP|IO|NAMETOOLONG)$/.test(systemCode(error) ?? "")) return undefined;
  return `Let the user ${process.getuid?.()} read all of MinIO's files, or run cask as their owner.`;
}

export function refusal(folder: string, why: string): CaskError {
  return cannotStart(`it can't take over the MinIO volume ${folder}, and has changed none of MinIO's files. ${why}`);
}

/** Names in a volume must not forge lines, flood the log or control the terminal. */
export function shortLine(text: string): string {
  return printable(text.slice(0, LINE_MAX_CHARS));
}

/** Returns a parser whose errors never repeat a value, which may be a secret. */
export function parser<Schema extends v.GenericSchema>(schema: Schema) {
  return (given: unknown): v.InferOutput<Schema> => {
    const { success, output, issues } = v.safeParse(schema, given, { abortEarly: true });
    if (success) return output;
    const field = v.getDotPath(issues[0]);
    throw new Error(field ? `the field ${field} is missing or invalid` : "its content is invalid");
  };
}

export function jsonParser<Schema extends v.GenericSchema>(schema: Schema): (bytes: Buffer) => v.InferOutput<Schema> {
  const jsonIn = parser(v.pipe(v.string(), v.parseJson()));
  const parse = parser(schema);
  return (bytes) => parse(jsonIn(bytes.toString()));
}
