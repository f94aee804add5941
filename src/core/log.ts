import { fstatSync, writeSync } from "node:fs";
import type { Writable } from "node:stream";
import { isatty } from "node:tty";
import { styleText } from "node:util";
import { type DestinationStream, type Logger as PinoLogger, type LoggerOptions as PinoOptions, pino } from "pino";
import { CaskError, messageOf, systemCode } from "./errors.ts";
import { shortenKeys } from "./key.ts";
import { LogRepeats } from "./log-repeats.ts";
import { printable, printableJson } from "./printable.ts";
import { withSourceLines } from "./runtime/stack-traces.ts";

/** Lines shown at `/log/`. */
export const LOG_LINES_MAX_COUNT = 500;
export const LOG_LINE_MAX_CHARS = 2_000;

export type LogLevel = "trace" | "debug" | "info" | "warn" | "error" | "fatal" | "silent";
export type LogFields = Record<string, unknown>;

/** Writes one JSON line per call. An error belongs in `err`. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
  fatal(fields: LogFields, message: string): void;
}

export interface LogLine {
  readonly time: string;
  readonly level: string;
  readonly message: string;
  readonly fields: string;
}

/** Keeps the last lines of the log in memory, limited in number and length. Keys are shortened. */
export class LogRing {
  /** Oldest first. */
  readonly lines: LogLine[] = [];

  write(json: string): void {
    const { level, time, msg, rest } = partsOf(json);
    this.lines.push({
      time: String(time),
      level: String(level),
      message: shortenKeys(String(msg ?? "")).slice(0, LOG_LINE_MAX_CHARS),
      fields: shortenKeys(rest).slice(0, LOG_LINE_MAX_CHARS),
    });
    if (this.lines.length > LOG_LINES_MAX_COUNT) this.lines.shift();
  }
}

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly ring: LogRing;
  readonly output?: LogOutput;
}

const REDACTED = [
  "secret",
  "*.secret",
  "clusterSecret",
  "*.clusterSecret",
  'headers["x-cask-cluster-secret"]',
  '*.headers["x-cask-cluster-secret"]',
];

export function createLogger({ level, ring, output = standardOutput() }: LoggerOptions): Logger {
  let lost = 0;
  const writeBoth = (line: string) => {
    ring.write(line);
    if (!output.write(line)) {
      lost++;
      // For the page /log/. This line is lost on the output, too.
      if (lost === 1) logger.error({}, "cannot write the log: lines are lost until this is possible again");
    } else if (lost > 0) {
      const count = lost;
      lost = 0;
      logger.warn({ lost: count }, `${count} log lines are missing here, because they could not be written`);
    }
  };
  const repeats = new LogRepeats(writeBoth);
  const both: DestinationStream = { write: (line) => repeats.add(line) };
  const options: PinoOptions = {
    level,
    formatters: { level: (name) => ({ level: name }) },
    redact: REDACTED,
    serializers: { err: errorFields },
    // readable times, because people compare the logs of several nodes
    timestamp: pino.stdTimeFunctions.isoTime,
  };
  const logger: PinoLogger = pino(options, both);
  return logger;
}

/** Stack traces are only for defects: a node that is away causes many expected errors. */
function errorFields(error: Error): LogFields {
  if (!(error instanceof CaskError) || !isExpected(error)) {
    const fields = pino.stdSerializers.err(error); // returns other values than errors unchanged
    return typeof fields?.stack === "string" ? { ...fields, stack: withSourceLines(fields.stack) } : fields;
  }
  const said: string[] = [];
  for (let each: unknown = error; each !== undefined; each = (each as { readonly cause?: unknown }).cause) {
    const message = messageOf(each);
    if (!said.some((earlier) => earlier.includes(message))) said.push(message);
  }
  return { code: error.code, message: said.join(": ") };
}

/** True if nothing worse than a system or library error with a code caused it. */
function isExpected(error: unknown): boolean {
  if (!(error instanceof CaskError)) return systemCode(error) !== undefined;
  return error.code !== "INTERNAL" && (error.cause === undefined || isExpected(error.cause));
}

export function silentLogger(): Logger {
  return pino({ level: "silent" });
}

export interface LogOutput {
  /** Returns false if the line was lost. Never throws. */
  write(line: string): boolean;
}

const STDOUT = 1;
/** Limit for lines that wait for the reader of a pipe. */
const UNREAD_MAX_BYTES = 2 ** 20;

/** A full disk, or a pipe whose reader has gone, loses lines. It must not end the node. */
export function standardOutput(): LogOutput {
  if (isStream(STDOUT)) return new StreamOutput(process.stdout);
  const output = new FileOutput(STDOUT);
  return isatty(STDOUT) ? { write: (line) => output.write(readableLine(line)) } : output;
}

const COLOURS: Readonly<Record<string, "red" | "yellow" | "green">> = {
  fatal: "red",
  error: "red",
  warn: "yellow",
  info: "green",
};

/** Formats a JSON log line for people at a terminal. */
export function readableLine(json: string): string {
  const { level, time, msg, rest } = partsOf(json);
  const shown = styleText(COLOURS[level] ?? "gray", level.padEnd(5));
  return `${time.slice(11, 19)} ${shown} ${printable(msg)}${rest === "" ? "" : `  ${styleText("gray", printableJson(rest))}`}\n`;
}

/** Splits a JSON log line for display. Drops the process id and the host name, which only log collectors need. */
function partsOf(json: string) {
  const { level, time, msg, pid: _pid, hostname: _hostname, ...fields } = JSON.parse(json) as Record<string, string>;
  const rest = Object.keys(fields).length > 0 ? JSON.stringify(fields) : "";
  return { level: String(level), time: String(time), msg: String(msg ?? ""), rest };
}

function isStream(fd: number): boolean {
  try {
    const stats = fstatSync(fd);
    return stats.isFIFO() || stats.isSocket();
  } catch (_closed) {
    return false;
  }
}

/** A pipe or socket. Writes are asynchronous, so a stalled reader does not block the node. */
export class StreamOutput implements LogOutput {
  private readonly stream: Writable;

  constructor(stream: Writable) {
    this.stream = stream;
    stream.on("error", () => undefined); // the stream is not writable afterwards
  }

  write(line: string): boolean {
    if (!this.stream.writable || this.stream.writableLength > UNREAD_MAX_BYTES) return false;
    this.stream.write(line);
    return true;
  }
}

/** A file or terminal. Works again as soon as the disk has space. */
export class FileOutput implements LogOutput {
  private readonly fd: number;
  /** The disk had space for the beginning of a line only. */
  private isCut = false;

  constructor(fd: number) {
    this.fd = fd;
  }

  write(line: string): boolean {
    const bytes = Buffer.from(this.isCut ? `\n${line}` : line);
    try {
      this.isCut = writeSync(this.fd, bytes) < bytes.length;
      return !this.isCut;
    } catch (_unwritable) {
      return false;
    }
  }
}
