import { constants } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { untilAny } from "../../../core/async/deadlines.ts";
import { asCaskError, messageOf, systemCode } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import type { Services } from "../../../core/services.ts";

/** Limits the lines that wait for the disk. Further ones are dropped. */
const WAITING_MAX_CHARS = 4 * MIB;

/** Lines are collected for this long, so that they share one write. */
const GATHER_MS = 20;

const RETRY_MS = 1_000;
const STOP_WAIT_MS = 2_000;

/** A pipe that nobody reads must not block a thread. */
const FLAGS = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;

export interface AuditStatus {
  /** The number of lines dropped since the node started. */
  readonly dropped: number;
  /** When the last of them was. It is omitted if there are none. */
  readonly dropped_seconds_ago?: number;
  /** Why the last write has failed. */
  readonly error: string | null;
}

/** Appends lines of JSON to a file. No caller waits for the disk. */
export class AuditFile {
  private readonly path: string;
  private readonly services: Services;
  private file: FileHandle | undefined;
  private waiting = "";
  private writing: Promise<void> | undefined;
  private droppedCount = 0;
  private droppedMs = 0;
  /** Dropped lines that the file does not mention yet. */
  private gapCount = 0;
  private error: string | null = null;
  private mustReopen = false;
  private isStopped = false;

  constructor(path: string, services: Services) {
    this.path = path;
    this.services = services;
  }

  /** Opens the file, or rejects with BAD_CONFIG: a node must not serve without the log that its operator expects. */
  async start(): Promise<void> {
    await this.opened().catch((error: unknown) => {
      throw asCaskError(error, "BAD_CONFIG", "CASK_AUDIT_LOG can't be written");
    });
  }

  /** Reopens the path after log rotation, so that later lines go to a new file. */
  reopen(): void {
    this.mustReopen = true;
  }

  async stop(): Promise<void> {
    await untilAny(this.services.clock, STOP_WAIT_MS, this.writing ? [this.writing] : [], () => false);
    if (this.writing)
      this.services.log.error({}, "the audit log lacks its last lines, because its disk fails or is slow");
    this.isStopped = true;
    this.file?.close().catch(() => undefined);
  }

  status(): AuditStatus {
    const { droppedCount: dropped, error } = this;
    const secondsAgo = Math.round((this.services.clock.nowMs() - this.droppedMs) / 1_000);
    return { dropped, ...(dropped > 0 && { dropped_seconds_ago: secondsAgo }), error };
  }

  add(fields: object): void {
    if (this.isStopped) return;
    if (this.waiting.length < WAITING_MAX_CHARS) this.waiting += this.lineOf(fields);
    else {
      this.droppedCount++;
      this.droppedMs = this.services.clock.nowMs();
      if (this.gapCount++ === 0) this.services.log.error({}, "the audit log is dropping lines: check its disk");
    }
    this.writing ??= this.writeAll();
  }

  /** JSON leaves some characters as they are that other programs take for the end of a line, or for a command. */
  private lineOf(fields: object): string {
    const text = JSON.stringify({ time: new Date(this.services.clock.wallMs()).toISOString(), ...fields });
    const escaped = (sign: string) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`;
    return `${text.replaceAll(/[\u007f-\u009f\u2028\u2029]/g, escaped)}\n`;
  }

  private async writeAll(): Promise<void> {
    do {
      await this.services.clock.sleep(GATHER_MS);
      const gap = this.gapCount > 0 ? this.lineOf({ dropped: this.gapCount }) : "";
      const bytes = Buffer.from(this.waiting + gap);
      this.waiting = "";
      this.gapCount = 0;
      for (let at = 0; at < bytes.length && !this.isStopped;) at += await this.write(bytes, at);
    } while (this.waiting !== "");
    this.writing = undefined;
  }

  /** Resolves with how many bytes it wrote. After an error, the next call completes a line that was cut. */
  private async write(bytes: Buffer, at: number): Promise<number> {
    const { clock, log } = this.services;
    try {
      const isNewFile = this.mustReopen && (at === 0 || this.error !== null);
      if (isNewFile) {
        this.file?.close().catch(() => undefined);
        this.file = undefined;
        this.mustReopen = false;
        return at === 0 ? 0 : bytes.lastIndexOf("\n", at - 1) + 1 - at; // back to the beginning of the line
      }
      const { bytesWritten } = await (await this.opened()).write(bytes, at);
      this.error = null;
      return bytesWritten;
    } catch (error) {
      const isFullPipe = systemCode(error) === "EAGAIN";
      if (!isFullPipe && this.error === null) log.error({ err: error }, `the audit log waits: ${messageOf(error)}`);
      if (!isFullPipe) this.error = messageOf(error);
      await clock.sleep(isFullPipe ? GATHER_MS : RETRY_MS);
      return 0;
    }
  }

  /** A crash or a full disk may have cut the last line. The next one must not continue it. */
  private async opened(): Promise<FileHandle> {
    if (this.file) return this.file;
    const file = await open(this.path, FLAGS, 0o600);
    this.file = file;
    const stats = await file.stat();
    const reader = stats.isFile() && stats.size > 0 && (await open(this.path).catch(() => undefined));
    if (!reader) return file;
    const { buffer } = await reader.read(Buffer.alloc(1), 0, 1, stats.size - 1).finally(() => reader.close());
    if (buffer.toString() !== "\n") await file.write("\n").catch(() => undefined); // the next write reports it
    return file;
  }
}
