import { formatCount, formatSeconds } from "../../../core/format.ts";
import type { ScheduledBackup } from "../../../model/objects/backup-schedules.ts";
import type { LastBackup } from "../../../model/objects/gc/backups.ts";
import type { ContinuousBackupStatus } from "../../schemas/continuous-backup.ts";
import { describeUnsent } from "../../schemas/continuous-backup.ts";
import type { Status } from "../status.ts";
import { type Notice, notice } from "./notice.ts";

const CHECK_JOB = 'Check the job that runs "cask backup".';

export function aboutBackup(status: Status): Notice[] {
  const { last_backup: last, scheduled_backups: scheduled, continuous_backup: continuous } = status;
  // The continuous backup describes a loss in full, so the reports of its snapshots need not repeat it.
  const withoutRepeatedLoss = <T extends object>(backup: T) =>
    continuous?.shrunk ? { ...backup, shrunk: false } : backup;
  return [
    ...(continuous ? aboutContinuous(continuous) : []),
    ...(continuous?.held ? [aboutHold()] : []),
    ...scheduled.flatMap((job) => aboutScheduled(job.target === continuous?.target ? withoutRepeatedLoss(job) : job)),
    ...(last ? aboutLast(withoutRepeatedLoss(last), scheduled) : []),
  ];
}

function aboutHold(): Notice {
  const summary =
    "This cluster's backup, events and SQL index wait, because it may be a test copy: it was restored from the " +
    "backup of another one, or its cluster secret or root password has changed.";
  const remedy =
    'If it is production, finish any restore, and run "cask backup TARGET" once, with any target. ' +
    "If it is a copy, remove CASK_BACKUP together with production's webhooks and CASK_INDEX.";
  return notice("bad", "backup_held", summary, remedy);
}

function aboutContinuous(backup: ContinuousBackupStatus): Notice[] {
  const { target, saved_until, lag_seconds, blobs_lag_seconds, overdue, error } = backup;
  const subject = `The continuous backup to ${target}`;
  if (!overdue) {
    if (error === null) return [];
    const summary = `${subject} has a problem: ${error}.`;
    if (backup.shrunk) return [notice("bad", "backup_shrunk", summary)];
    return [notice("warn", "backup_failed", summary)];
  }
  const lag = `is ${formatSeconds(lag_seconds)} behind, and ${formatSeconds(blobs_lag_seconds)} for blobs stored by hash`;
  const state = saved_until === null ? "is not complete yet" : lag;
  return [
    notice(
      "bad",
      "backup_late",
      `${subject} ${state}: ${error ?? describeUnsent(backup) ?? "it is still sending data, or too few nodes respond"}.`,
    ),
  ];
}

function aboutScheduled(backup: ScheduledBackup): Notice[] {
  const subject = `The last backup to ${backup.target}`;
  const advice = `${CHECK_JOB} If you have given up this target, run that once with --every never.`;
  const notices = aboutContents(subject, backup);
  if (backup.overdue) {
    const summary =
      backup.ended === null ? `No backup to ${backup.target} has succeeded yet.` : `${subject} ${lateness(backup)}`;
    notices.push(notice("bad", "backup_late", summary, advice));
  } else if (backup.failed) notices.push(notice("warn", "backup_failed", `${subject} has failed.`, advice));
  return notices;
}

/**
 * Covers backups without `--every`, and those of a CLI that names no target. It repeats no warning of a scheduled one.
 */
function aboutLast(last: LastBackup, scheduled: readonly ScheduledBackup[]): Notice[] {
  const subject = "The last backup";
  const isLate = last.overdue && !scheduled.some(({ overdue }) => overdue);
  const shrunk = last.shrunk && !scheduled.some((backup) => backup.shrunk);
  const problems = scheduled.some((backup) => backup.problems > 0) ? 0 : last.problems;
  return [
    ...(isLate ? [notice("bad", "backup_late", `${subject} ${lateness(last)}`, CHECK_JOB)] : []),
    ...aboutContents(subject, { ...last, shrunk, problems }),
  ];
}

function lateness({ age_seconds, every_seconds }: LastBackup | ScheduledBackup): string {
  return `is ${formatSeconds(age_seconds)} old, but one is expected every ${formatSeconds(every_seconds)}.`;
}

function aboutContents(
  subject: string,
  { shrunk, second_writer, problems }: Pick<LastBackup, "shrunk" | "second_writer" | "problems">,
): Notice[] {
  const notices: Notice[] = [];
  if (shrunk && second_writer) {
    const summary = `${subject} has found states of a second writer, probably a clone of the cluster's drives.`;
    const remedy =
      'Remove CASK_BACKUP and any backup job from the clone. Then run "cask backup" once with --accept-loss.';
    notices.push(notice("bad", "backup_shrunk", summary, remedy));
  } else if (shrunk) {
    const summary = `${subject} lacks many objects or blobs of an earlier one, which is therefore kept.`;
    const remedy =
      'If they were lost, run "cask restore". Afterwards, or if not, run "cask backup" once with --accept-loss.';
    notices.push(notice("bad", "backup_shrunk", summary, remedy));
  }
  if (problems > 0) {
    const summary = `${subject} lacks ${formatCount(problems, "object")}.`;
    const remedy = `Run "cask backup" again: it names what it can't save.`;
    notices.push(notice("bad", "backup_incomplete", summary, remedy));
  }
  return notices;
}
