import { dirname, join } from "node:path";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { hexOf, isKey, type Key } from "../../core/key.ts";
import { type FileSystem, makeEmpty, removeIfThere, syncFolder } from "../fs/file-system.ts";
import type { S3Timing } from "./client.ts";
import { hasStatus, isRefusal, mayStillHappen, s3Failure, saysChanged } from "./errors.ts";
import type { S3Objects, S3Stat } from "./objects.ts";

export interface S3RemovalOptions {
  readonly objects: S3Objects;
  /** A folder with a note for each running deletion. */
  readonly folder: string;
  readonly files: FileSystem;
  readonly timing: S3Timing;
  readonly clock: Clock;
  /** Aborted when the backend is closed. Notes of unresolved deletions then stay. */
  readonly closing: AbortSignal;
  readonly onNotice: (message: string) => void;
}

/**
 * Deletes objects so that a delayed DELETE can't remove a newer object with the same name. If a
 * DELETE gets no response, nothing happens to the key until it can't take effect any more. It is
 * noted on disk first, so that a restarted node waits too: docs/decisions/061. The caller must
 * serialise changes of a key, and call `settled` first.
 */
export class S3Removal {
  private readonly options: S3RemovalOptions;
  /** Keys that a former process was deleting, and when that can't take effect any more. */
  private readonly inherited = new Map<Key, number>();
  /** Names with an unanswered PUT, and until when it could undo a deletion. */
  private readonly latePuts = new Map<string, number>();
  private conditionsWork = true;

  constructor(options: S3RemovalOptions) {
    this.options = options;
  }

  async load(): Promise<void> {
    const { files, folder, clock, timing } = this.options;
    await files.mkdir(folder, { recursive: true });
    // Otherwise a power cut could remove the new folder, and with it the record of running deletions.
    await syncFolder(files, dirname(folder));
    for (const name of await files.readdir(folder)) {
      const key = `sha1:${name}`;
      if (isKey(key)) this.inherited.set(key, clock.nowMs() + timing.deleteSettleMs);
    }
  }

  /** Resolves when no DELETE of the key can be pending. */
  async settled(key: Key): Promise<void> {
    const untilMs = this.inherited.get(key);
    if (untilMs === undefined) return;
    await this.wait(untilMs - this.options.clock.nowMs());
    await this.forget(key);
    this.inherited.delete(key);
  }

  /** A PUT under this name got no response. It must not undo a deletion. */
  notePut(name: string): void {
    const { clock, timing } = this.options;
    const nowMs = clock.nowMs();
    for (const [other, untilMs] of this.latePuts) if (untilMs <= nowMs) this.latePuts.delete(other);
    this.latePuts.set(name, nowMs + timing.deleteSettleMs);
  }

  /** Rejects if the outcome is unknown; even then nothing is pending any more. */
  async remove(key: Key, name: string, stat: S3Stat): Promise<boolean> {
    const { objects, clock, timing } = this.options;
    await this.wait((this.latePuts.get(name) ?? 0) - clock.nowMs());
    await this.note(key);
    const { outcome, doubtMs } = await this.tryToDelete(name, stat.etag);
    if (doubtMs !== null) await this.wait(doubtMs + timing.deleteSettleMs - clock.nowMs());
    await this.forget(key);
    const now = outcome === "deleted" && doubtMs === null ? null : await objects.look(name);
    if (now === null || now.generation !== stat.generation) {
      await objects.removeVersion(name, stat);
      return true;
    }
    if (outcome === "changed") return false;
    throw outcome instanceof Error ? outcome : new CaskError("STORAGE_FAILED", `${name} could not be deleted`);
  }

  /** `doubtMs`: when the last attempt with an unknown outcome ended. */
  private async tryToDelete(
    name: string,
    etag: string,
  ): Promise<{ outcome: "deleted" | "changed" | Error; doubtMs: number | null }> {
    const { objects, timing, clock } = this.options;
    let doubtMs: number | null = null;
    let last: unknown;
    for (let attempt = 1; attempt <= timing.attempts; attempt++) {
      try {
        await objects.remove(name, this.conditionsWork ? etag : undefined);
        return { outcome: "deleted", doubtMs };
      } catch (error) {
        last = error;
        if (saysChanged(error) || hasStatus(error, 404)) return { outcome: "changed", doubtMs };
        if (hasStatus(error, 501) && this.conditionsWork) this.dropConditions();
        else if (isRefusal(error)) break;
        else if (mayStillHappen(error)) doubtMs = clock.nowMs();
        await this.wait(timing.backoffMs * 2 ** (attempt - 1));
      }
    }
    return { outcome: s3Failure(last, `deleting ${name}`), doubtMs };
  }

  private dropConditions(): void {
    this.conditionsWork = false;
    this.options.onNotice(
      "this S3 server does not support conditional deletes: no other program must write below the " +
        "prefix of this node",
    );
  }

  private async note(key: Key): Promise<void> {
    const { files, folder } = this.options;
    await makeEmpty(files, join(folder, hexOf(key)));
  }

  /** If a power cut restores the note, that only costs some waiting. */
  private async forget(key: Key): Promise<void> {
    const { files, folder } = this.options;
    await removeIfThere(files, join(folder, hexOf(key)));
  }

  private async wait(ms: number): Promise<void> {
    if (ms > 0) await this.options.clock.sleep(ms, this.options.closing);
  }
}
