import * as v from "valibot";
import { collection, isCorrupt, json, type Reading } from "../../metadata/collection.ts";
import type { MetadataStore } from "../../metadata/store/metadata-store.ts";
import { BackupSchedules, OVERDUE_FACTOR } from "../backup-schedules.ts";

const LAST = collection("backups/last", { report: json<BackupReport>(v.object({ problems: v.number() })) });
const HOLDS = collection("backups/running/", { sinceMs: json<number>(v.number()) });

/** A backup that has not reported for this time was killed. */
export const HOLD_MS = 15 * 60_000;

/** Nodes learn of a change at different times, and their clocks differ. */
const MARGIN_MS = 60_000;

export interface BackupReport {
  /** Objects and blobs that could not be saved. */
  readonly problems: number;
  /** Whether the snapshot lacks much of an earlier one. */
  readonly shrunk?: boolean | undefined;
  /** Whether a second writer is the reason for `shrunk`. */
  readonly hasSecondWriter?: true | undefined;
  /** The time between two backups. Null: no further one is expected. Default: as reported before. */
  readonly everySeconds?: number | null | undefined;
  /** Whether the target has a password. Stored reports may lack it. */
  readonly isEncrypted?: boolean | undefined;
  /** When the backup ended, if that is not when its record was written. */
  readonly endedMs?: number;
}

/** The last backup, as `/status/` shows it. */
export interface LastBackup {
  readonly ended: string;
  readonly age_seconds: number;
  readonly every_seconds: number | null;
  readonly overdue: boolean;
  readonly problems: number;
  readonly shrunk?: boolean | undefined;
  readonly second_writer?: true | undefined;
  readonly encrypted?: boolean | undefined;
}

/** What `cask backup` reports to the cluster, stored as replicated records. */
export class Backups {
  readonly schedules: BackupSchedules;
  private readonly metastore: MetadataStore;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
    this.schedules = new BackupSchedules(metastore);
  }

  /** The time of the cluster, or of this node while too few others respond. */
  wallMs(): number {
    return this.metastore.clock.wallMs();
  }

  /** Returns null if this node knows of none. */
  last(): LastBackup | null {
    const record = this.metastore.records.get(LAST);
    if (record.state !== "present") return null;
    const { problems, shrunk, hasSecondWriter, isEncrypted, everySeconds = null } = record.value.report;
    const endedMs = record.value.report.endedMs ?? record.timesMs.at(-1) ?? 0;
    const ageSeconds = Math.max(0, Math.round((this.metastore.clock.wallMs() - endedMs) / 1_000));
    return {
      ended: new Date(endedMs).toISOString(),
      age_seconds: ageSeconds,
      every_seconds: everySeconds,
      overdue: everySeconds !== null && ageSeconds > OVERDUE_FACTOR * everySeconds,
      problems,
      shrunk,
      second_writer: hasSecondWriter,
      encrypted: isEncrypted,
    };
  }

  /** Notes that a snapshot is complete. */
  noteSaved({ everySeconds = this.last()?.every_seconds, ...outcome }: BackupReport): Promise<void> {
    return this.metastore.records.put(LAST, "", { report: { ...outcome, everySeconds } });
  }

  /** Keeps the last backup from becoming overdue. */
  async expectNoMore(): Promise<void> {
    const last = this.last();
    if (!last?.every_seconds) return;
    const report = {
      problems: last.problems,
      shrunk: last.shrunk,
      hasSecondWriter: last.second_writer,
      isEncrypted: last.encrypted,
      everySeconds: null,
      endedMs: Date.parse(last.ended),
    };
    await this.metastore.records.put(LAST, "", { report });
  }

  /** Suspends garbage collection of objects deleted after the first call. Must be repeated within HOLD_MS. */
  hold(id: string): Promise<void> {
    const { records } = this.metastore;
    const hold = records.get(HOLDS, id);
    if (hold.state === "present") return records.put(HOLDS, id, { sinceMs: hold.value.sinceMs });
    const sinceMs = isCorrupt(hold) ? 0 : this.wallMs();
    return records.put(HOLDS, id, { sinceMs });
  }

  /** Ends this hold, and deletes those of killed backups. */
  async release(id: string): Promise<void> {
    const { records } = this.metastore;
    for (const [key, hold] of records.list(HOLDS)) {
      if (key === id || !this.isRenewed(hold)) await records.deleteObserved(HOLDS, key);
    }
  }

  /** Running backups may need the data of objects deleted after this time. A corrupt hold keeps everything. */
  heldSinceMs(): number {
    const holds = this.metastore.records.list(HOLDS).filter(([, hold]) => isCorrupt(hold) || this.isRenewed(hold));
    return Math.min(...holds.map(([, hold]) => (hold.state === "present" ? hold.value.sinceMs - MARGIN_MS : 0)));
  }

  /** False also for a hold from a clock that was far ahead. */
  private isRenewed(hold: Reading<unknown>): boolean {
    return hold.state === "present" && Math.abs(this.wallMs() - (hold.timesMs.at(-1) ?? 0)) < HOLD_MS;
  }
}
