import { hostname } from "node:os";
import type { Clock } from "../../core/async/clock.ts";
import { retry } from "../../core/async/retry.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { SystemRandom } from "../../core/random.ts";
import { SUFFIX } from "./encryption/target-key.ts";
import { type Target, unfoundFile, unlistedFile } from "./targets/target.ts";

const LOCKS = "locks/";
/** Matches only cask's locks, because file managers and NFS leave other files in the folder. */
const LOCK_PATH = /^locks\/[\w-]+\.json$/;
const ID_BYTES = 8;
const RENEW_MS = 60_000;
const RETRY_MS = 2_000;

/** A lock that was not renewed for this time belongs to a process that has ended. */
export const STALE_MS = 15 * RENEW_MS;

/**
 * A `backup` adds contents, a `removal` prunes or erases states and deletes the contents that none refers to, and a
 * `setup` creates an encryption key.
 */
export type Purpose = "backup" | "removal" | "setup";

interface Waiting {
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
  readonly onNote?: ((text: string) => void) | undefined;
}

interface Holder {
  readonly purpose: Purpose;
  readonly host: string;
  readonly renewedMs: number;
}

/**
 * Keeps a removal from running during a backup. A backup skips contents that the target already has, and writes its
 * snapshot last, so a concurrent removal could delete contents that this snapshot needs.
 *
 * Each process writes its own lock before it reads the others. Of two that begin at the same moment, at least one
 * therefore sees the other. That holds only if listings show new files at once, so a removal also looks for its own
 * lock.
 */
export class Lock {
  private readonly target: Target;
  private readonly clock: Clock;
  private readonly purpose: Purpose;
  private readonly path: string;
  private renewedMs = 0;
  private wasDeleted = false;
  private cancel: () => void = () => undefined;
  private renewing: Promise<void> = Promise.resolve();

  private constructor(target: Target, purpose: Purpose, clock: Clock) {
    this.target = target;
    this.purpose = purpose;
    this.clock = clock;
    this.path = `${LOCKS}${purpose}-${new SystemRandom().hex(ID_BYTES)}.json`;
  }

  /** Rejects with PRECONDITION_FAILED if another process excludes this one. Locks with the same `group` coexist. */
  static async hold<T>(
    target: Target,
    purpose: Purpose,
    clock: Clock,
    work: (lock: Lock) => Promise<T>,
    group = new Set<string>(),
  ): Promise<T> {
    const lock = new Lock(target, purpose, clock);
    group.add(lock.path);
    try {
      await lock.write();
      await lock.checkOthers(group);
      lock.renewLater();
      return await work(lock);
    } finally {
      lock.cancel();
      await lock.renewing;
      await target.delete(lock.path).catch(() => undefined); // it becomes stale
      group.delete(lock.path);
    }
  }

  /** Like `hold`, but waits for the other process, for as long as a killed one's lock counts. */
  static holdWhenFree<T>(
    target: Target,
    purpose: Purpose,
    waiting: Waiting,
    work: (lock: Lock) => Promise<T>,
  ): Promise<T> {
    const { clock, signal, onNote } = waiting;
    const pauseMsAfter = (error: unknown, count: number) => {
      const waitedMs = (count - 1) * RETRY_MS;
      if (!hasCode(error, "PRECONDITION_FAILED") || waitedMs > STALE_MS) throw error;
      if (count === 1) onNote?.(`waiting, because ${error.message}`);
      return RETRY_MS;
    };
    return retry(() => Lock.hold(target, purpose, clock, work), { clock, pauseMsAfter, signal });
  }

  /** Throws if others may have taken this lock for a stale one. */
  check(): void {
    if (!this.wasDeleted && this.clock.wallMs() - this.renewedMs < STALE_MS / 2) return;
    throw new CaskError("STORAGE_FAILED", `could not renew ${this.path} in time: run the command again`);
  }

  /** Like `check`, but also notices that a process with a skewed clock has deleted this lock as stale. */
  async confirm(): Promise<void> {
    if (!(await this.target.exists(this.path))) this.wasDeleted = true;
    this.check();
  }

  /**
   * Passes on the lines of a snapshot or a change file. If the lock was lost, a removal may have deleted their
   * contents. It then fails before their end, so that the file is not stored.
   */
  async *guard<T>(lines: AsyncIterable<T>): AsyncGenerator<T> {
    yield* lines;
    await this.confirm();
  }

  private async checkOthers(group: ReadonlySet<string>): Promise<void> {
    let isOwnListed = false;
    for await (const path of this.target.list(LOCKS)) {
      if (path === this.path) isOwnListed = true;
      if (group.has(path) || !LOCK_PATH.test(path)) continue;
      // Backups don't exclude each other, and killed ones may have left many locks.
      if (this.purpose === "backup" && path.startsWith(`${LOCKS}backup-`)) continue;
      const holder = await this.read(path);
      if (!holder || (this.purpose === "backup" && holder.purpose === "backup")) continue;
      if (Math.abs(this.clock.wallMs() - holder.renewedMs) >= STALE_MS) {
        await this.target.delete(path);
        continue;
      }
      const what = holder.purpose === "removal" ? "an erasure or a removal of old snapshots" : "a backup";
      const since = new Date(holder.renewedMs).toISOString();
      const storedPath = this.target.isEncrypted ? path + SUFFIX : path;
      throw new CaskError(
        "PRECONDITION_FAILED",
        `${what} is running on ${holder.host} (seen ${since}). If it was killed, delete ${storedPath} in ${this.target.name}`,
      );
    }
    if (this.purpose === "removal" && !isOwnListed) throw unlistedFile(this.target, this.path);
  }

  /**
   * Returns null if the lock was released meanwhile, or is damaged: a running process writes it whole. A 404 may be
   * false, so a backup asks again, and a removal, which can wait, gives way.
   */
  private async read(path: string): Promise<Holder | null> {
    const chunks = (await this.target.get(path)) ?? (await this.target.get(path));
    if (!chunks && this.purpose === "removal") {
      // A target that still lists the lock is at fault, and waiting for the other process would not help.
      for await (const listed of this.target.list(LOCKS)) if (listed === path) throw unfoundFile(this.target, path);
      throw new CaskError("PRECONDITION_FAILED", `another process may still hold ${path}`);
    }
    if (!chunks) return null;
    const bytes: Uint8Array[] = [];
    try {
      for await (const chunk of chunks) bytes.push(chunk);
      const holder = JSON.parse(Buffer.concat(bytes).toString("utf8")) as Holder | null;
      return Number.isFinite(holder?.renewedMs) ? holder : null;
    } catch (error) {
      const isDamaged = error instanceof SyntaxError || hasCode(error, "CORRUPT");
      if (!isDamaged) throw error;
      return null;
    }
  }

  private async write(): Promise<void> {
    const renewedMs = this.clock.wallMs();
    // The lock of a setup can't be encrypted yet, so it must not name the host.
    const host = this.purpose === "setup" ? "some machine" : hostname();
    const holder: Holder = { purpose: this.purpose, host, renewedMs };
    async function* text() {
      yield Buffer.from(JSON.stringify(holder));
    }
    await this.target.put(this.path, text());
    if (this.renewedMs > 0) this.check(); // a lock that was lost stays lost, also after a suspension
    this.renewedMs = renewedMs;
  }

  private renewLater(): void {
    this.cancel = this.clock.timer(RENEW_MS, () => {
      // If a renewal fails, the next one may succeed. `check` throws once the lock is too old.
      this.renewing = this.confirm()
        .then(() => this.write())
        .catch(() => undefined);
      this.renewLater();
    });
  }
}
