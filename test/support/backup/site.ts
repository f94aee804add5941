import { type BackupOptions, type BackupResult, backUp } from "../../../src/cli/backup/back-up.ts";
import { removeOld } from "../../../src/cli/backup/pruning/keep.ts";
import { type RestoreOptions, type RestoreResult, restore } from "../../../src/cli/backup/restore.ts";
import type { Target } from "../../../src/cli/backup/targets/target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { parseKeep } from "../../../src/config/backup-setting.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { hasCode } from "../../../src/core/errors.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

/** The real time of all sites of a test. */
export class Calendar {
  nowMs = Date.parse("2027-01-04T03:00:00Z");
}

class WrongClock extends SystemClock {
  errorMs = 0;
  private readonly calendar: Calendar;

  constructor(calendar: Calendar) {
    super();
    this.calendar = calendar;
  }

  override wallMs(): number {
    return this.calendar.nowMs + this.errorMs;
  }
}

/** A cluster of one node in memory, and the machine that runs its backups. */
export class Site {
  readonly nodeClock: WrongClock;
  readonly machineClock: WrongClock;
  /** What the commands have printed. */
  readonly notes: string[] = [];
  cask!: Cask;
  url!: string;
  s3Url!: string;
  private node: StartedNode | undefined;
  private readonly target: Target;

  constructor(target: Target, calendar: Calendar) {
    this.target = target;
    this.nodeClock = new WrongClock(calendar);
    this.machineClock = new WrongClock(calendar);
  }

  /** Starts an empty node, in place of the former one. */
  async renew(): Promise<this> {
    await this.stop();
    this.node = await startNode(
      { CASK_ACCESS_KEYS: "boss:secret-of-boss:admin", CASK_S3_API_PORT: "0" },
      { clock: this.nodeClock },
    );
    this.url = this.node.url;
    this.s3Url = this.node.s3Url;
    this.cask = new Cask({ nodes: this.node.url, token: "secret-of-boss" });
    return this;
  }

  async stop(): Promise<void> {
    await this.node?.stop();
    this.node = undefined;
  }

  /** `place`: `bucket/name`. */
  async put(place: string, text = place): Promise<void> {
    const [bucket, name] = place.split(/\/(.*)/) as [string, string];
    await this.cask.bucket(bucket).put(name, text);
  }

  async delete(place: string): Promise<void> {
    const [bucket, name] = place.split(/\/(.*)/) as [string, string];
    await this.cask.bucket(bucket).delete(name);
  }

  /** Returns the text of each file. */
  async files(): Promise<Record<string, string>> {
    const all: Record<string, string> = {};
    for (const bucket of await this.cask.buckets()) {
      for await (const { name } of this.cask.bucket(bucket).list()) {
        all[`${bucket}/${name}`] = (await (await this.cask.bucket(bucket).get(name))?.text()) as string;
      }
    }
    return all;
  }

  /** Does what `cask backup --keep` does. */
  async backUp(keep: string | null = null, more: Partial<BackupOptions> = {}): Promise<BackupResult> {
    const options = { ...this.options(), ...more };
    const result = await backUp(options);
    if (keep === null) return result;
    await removeOld(this.target, parseKeep(keep), { ...options, after: result.snapshot }).catch((error: unknown) => {
      if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
    });
    return result;
  }

  restore(more: Partial<RestoreOptions> = {}): Promise<RestoreResult> {
    return restore({ ...this.options(), ...more });
  }

  private options() {
    const onNote = (text: string) => void this.notes.push(text);
    const { cask, target, machineClock: clock } = this;
    return { cask, target, clock, bytesPerSecond: 1e12, onNote, onProblem: onNote };
  }
}
