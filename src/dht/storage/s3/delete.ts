import { dirname, join } from "node:path";
import type { Clock } from "../../../core/async/clock.ts";
import { hexOf, isKey, type Key } from "../../../core/key.ts";
import { type FileSystem, makeEmpty, removeIfThere, syncFolder } from "../fs/file-system.ts";
import type { S3Timing } from "./client.ts";
import { ConditionRefused, Conditions, ifMatchOf, mayConcernCondition } from "./conditions.ts";
import { isRefusal, mayStillHappen, s3Failure } from "./errors.ts";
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

interface Attempts {
  /** The error of the last attempt, or undefined if that succeeded. */
  readonly failure: unknown;
  /** When the last attempt with an unknown outcome ended. */
  readonly doubtMs: number | null;
}

/**
 * Deletes objects so that a delayed DELETE can't remove a newer object with the same name. If a
 * DELETE gets no response, nothing happens to the key until it can't take effect any more. It is
 * noted on disk first, so that a restarted node waits too: docs/internals/decisions/061. The caller must
 * serialise changes of a key, and call `settled` first.
 */
export class S3Removal {
  private readonly options: S3RemovalOptions;
  /** Keys that a former process was deleting, and when that can't take effect any more. */
  private readonly inherited = new Map<Key, number>();
  /** Names with an unanswered PUT, and until when it could undo a deletion. */
  private readonly latePuts = new Map<string, number>();
  private readonly conditions: Conditions;

  constructor(options: S3RemovalOptions) {
    this.options = options;
    this.conditions = new Conditions(() =>
      options.onNotice(
        "this S3 server does not support conditional deletes: no other program must write below the " +
          "prefix of this node",
      ),
    );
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

  /** Resolves once that generation of the object is gone. Even if it rejects, nothing is pending any more. */
  async remove(key: Key, name: string, stat: S3Stat): Promise<void> {
    const { objects, clock } = this.options;
    await this.wait((this.latePuts.get(name) ?? 0) - clock.nowMs());
    try {
      await this.conditions.run((form) => this.removeIf(key, name, stat, ifMatchOf(form, stat.etag)));
    } catch (error) {
      throw s3Failure(error, `deleting ${name}`);
    }
    await objects.removeVersion(name, stat);
  }

  private async removeIf(key: Key, name: string, stat: S3Stat, ifMatch: string | undefined): Promise<void> {
    const { objects, clock, timing } = this.options;
    await this.note(key);
    const { failure, doubtMs } = await this.tryToDelete(name, ifMatch);
    if (doubtMs !== null) await this.wait(doubtMs + timing.deleteSettleMs - clock.nowMs());
    await this.forget(key);
    if (failure === undefined && doubtMs === null) return;
    const now = await objects.look(name);
    if (now?.generation !== stat.generation) return;
    if (mayConcernCondition(failure)) throw new ConditionRefused(failure);
    throw failure ?? new Error("the object is still there");
  }

  private async tryToDelete(name: string, ifMatch: string | undefined): Promise<Attempts> {
    const { objects, timing, clock } = this.options;
    let doubtMs: number | null = null;
    let failure: unknown;
    for (let attempt = 1; attempt <= timing.attempts; attempt++) {
      try {
        await objects.remove(name, ifMatch);
        return { failure: undefined, doubtMs };
      } catch (error) {
        failure = error;
        if (isRefusal(error)) break;
        if (mayStillHappen(error)) doubtMs = clock.nowMs();
        await this.wait(timing.backoffMs * 2 ** (attempt - 1));
      }
    }
    return { failure, doubtMs };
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
