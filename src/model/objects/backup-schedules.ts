import { hash } from "node:crypto";
import * as v from "valibot";
import { collection, json } from "../metadata/collection.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

const SHAPE = v.object({ target: v.string(), everySeconds: v.number(), sinceMs: v.number() });
const SCHEDULES = collection("backups/scheduled/", { schedule: json<Schedule>(SHAPE) });

/** Backups neither begin at the same minute nor take the same time. */
export const OVERDUE_FACTOR = 1.5;

interface Schedule {
  readonly target: string;
  readonly everySeconds: number;
  /** When the first backup began. */
  readonly sinceMs: number;
  readonly saved?: {
    readonly atMs: number;
    readonly problems: number;
    readonly shrunk: boolean;
    readonly hasSecondWriter?: true | undefined;
  };
  /** Whether the last backup ended without a snapshot. */
  readonly hasFailed?: boolean;
}

/** What `cask backup` reports when it begins and when it ends. */
export interface ScheduleReport {
  readonly state: "running" | "saved" | "failed" | "ended";
  /** Null: no further backup is expected. Default: as reported before. */
  readonly everySeconds?: number | null | undefined;
  readonly problems: number;
  readonly shrunk?: boolean | undefined;
  readonly hasSecondWriter?: true | undefined;
}

/** An entry of `scheduled_backups` in `/status/`. */
export interface ScheduledBackup {
  readonly target: string;
  readonly every_seconds: number;
  /** When the last successful backup ended. */
  readonly ended: string | null;
  readonly age_seconds: number | null;
  readonly overdue: boolean;
  readonly failed: boolean;
  readonly problems: number;
  readonly shrunk: boolean;
  /** Only present if a second writer is the reason for `shrunk`. */
  readonly second_writer?: true | undefined;
}

/** Keeps a record for each target of `cask backup --every`, so that a working job can't hide a failing one. */
export class BackupSchedules {
  private readonly metastore: MetadataStore;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
  }

  async note(target: string, report: ScheduleReport): Promise<void> {
    const { records, clock } = this.metastore;
    const key = hash("sha1", target);
    const record = records.get(SCHEDULES, key);
    const former = record.state === "present" ? record.value.schedule : undefined;
    const { state, problems, shrunk = false, hasSecondWriter, everySeconds = former?.everySeconds } = report;
    if (everySeconds === undefined) return;
    if (everySeconds === null) return records.delete(SCHEDULES, key);
    const schedule: Schedule = {
      sinceMs: clock.wallMs(),
      ...former,
      target,
      everySeconds,
      ...(state === "failed" && { hasFailed: true }),
      ...(state === "saved" && {
        hasFailed: false,
        saved: { atMs: clock.wallMs(), problems, shrunk, hasSecondWriter },
      }),
    };
    await records.put(SCHEDULES, key, { schedule });
  }

  list(): ScheduledBackup[] {
    const { records, clock } = this.metastore;
    return records
      .list(SCHEDULES)
      .flatMap(([, record]) => (record.state === "present" ? statusOf(record.value.schedule, clock.wallMs()) : []));
  }
}

function statusOf(
  { target, everySeconds, sinceMs, saved, hasFailed = false }: Schedule,
  nowMs: number,
): ScheduledBackup {
  const waitedSeconds = Math.max(0, Math.round((nowMs - (saved?.atMs ?? sinceMs)) / 1_000));
  const hasOnlyFailed = hasFailed && !saved;
  return {
    target,
    every_seconds: everySeconds,
    ended: saved ? new Date(saved.atMs).toISOString() : null,
    age_seconds: saved ? waitedSeconds : null,
    overdue: hasOnlyFailed || waitedSeconds > OVERDUE_FACTOR * everySeconds,
    failed: hasFailed,
    problems: saved?.problems ?? 0,
    shrunk: saved?.shrunk ?? false,
    second_writer: saved?.hasSecondWriter,
  };
}
