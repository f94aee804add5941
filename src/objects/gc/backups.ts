import { type ObjectVersion, SYSTEM_BUCKET } from "../../metadata/object-version.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";

const LAST = "backups/last";
const RUNNING = "backups/running/";

/** A backup that has not reported for this time was killed. */
export const HOLD_MS = 15 * 60_000;

/** Nodes learn of a change at different times, and their clocks differ. */
const MARGIN_MS = 60_000;

const RUNNING_MAX_COUNT = 1_000;

/** Backups neither begin at the same minute nor take the same time. */
const OVERDUE_FACTOR = 1.5;

export interface BackupReport {
  /** Files and blobs that could not be saved. */
  readonly problems: number;
  /** Whether the snapshot lacks much of an earlier one. */
  readonly shrunk?: boolean | undefined;
  /** The time between two backups. Null: no further one is expected. Default: as reported before. */
  readonly everySeconds?: number | null | undefined;
}

/** As `/status/` shows it. */
export interface LastBackup {
  readonly ended: string;
  readonly age_seconds: number;
  readonly every_seconds: number | null;
  readonly overdue: boolean;
  readonly problems: number;
  readonly shrunk?: boolean | undefined;
}

/** What `cask backup` reports to the cluster. These are rows, so they spread like names. */
export class Backups {
  private readonly metastore: MetadataStore;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
  }

  /** The time of the cluster, or of this node while too few others respond. */
  wallMs(): number {
    return this.metastore.clock.wallMs();
  }

  /** Returns null if this node knows of none. */
  last(): LastBackup | null {
    const row = this.metastore.table.find(SYSTEM_BUCKET, LAST);
    if (!row) return null;
    const {
      problems,
      shrunk,
      everySeconds = null,
    }: BackupReport = JSON.parse(row.details.metadata["report"] as string);
    const ageSeconds = Math.max(0, Math.round((this.metastore.clock.wallMs() - writtenMs(row)) / 1_000));
    return {
      ended: new Date(writtenMs(row)).toISOString(),
      age_seconds: ageSeconds,
      every_seconds: everySeconds,
      overdue: everySeconds !== null && ageSeconds > OVERDUE_FACTOR * everySeconds,
      problems,
      shrunk,
    };
  }

  /** Notes that a snapshot is complete. */
  noteSaved({ problems, shrunk, everySeconds = this.last()?.every_seconds }: BackupReport): Promise<void> {
    return this.metastore.add(SYSTEM_BUCKET, LAST, { report: JSON.stringify({ problems, shrunk, everySeconds }) });
  }

  /** Keeps the bytes of files that are deleted after the first call. Must be repeated within HOLD_MS. */
  hold(id: string): Promise<void> {
    const { table, clock } = this.metastore;
    const sinceMs = table.find(SYSTEM_BUCKET, RUNNING + id)?.details.metadata["sinceMs"] ?? String(clock.wallMs());
    return this.metastore.add(SYSTEM_BUCKET, RUNNING + id, { sinceMs });
  }

  /** Ends this hold, and forgets those of killed backups. */
  async release(id: string): Promise<void> {
    const ended = this.holds().filter((row) => row.name === RUNNING + id || !this.isInForce(row));
    for (const { name } of ended) await this.metastore.write("remove", SYSTEM_BUCKET, name);
  }

  /** Running backups may need the bytes of files that ended after this time. Infinite if none runs. */
  heldSinceMs(): number {
    const holds = this.holds().filter((row) => this.isInForce(row));
    return Math.min(...holds.map(({ details }) => Number(details.metadata["sinceMs"]) - MARGIN_MS));
  }

  private holds(): readonly ObjectVersion[] {
    return this.metastore.table.list(SYSTEM_BUCKET, { prefix: RUNNING, limit: RUNNING_MAX_COUNT }).files;
  }

  /** Also ends a hold from a clock that was far ahead. */
  private isInForce(row: ObjectVersion): boolean {
    return Math.abs(this.metastore.clock.wallMs() - writtenMs(row)) < HOLD_MS;
  }
}

function writtenMs({ details }: ObjectVersion): number {
  return details.timesMs?.at(-1) ?? details.shownMs ?? 0;
}
