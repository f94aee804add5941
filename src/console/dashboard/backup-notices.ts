import { formatCount, formatSeconds } from "../../core/format.ts";
import type { ScheduledBackup } from "../../objects/backup-schedules.ts";
import type { LastBackup } from "../../objects/gc/backups.ts";
import type { Notice } from "../../peer/overview-protocol.ts";
import type { ContinuousBackupStatus } from "../../protocol/continuous-backup.ts";
import type { Status } from "../../serving/status/status.ts";

const CHECK_JOB = 'Check the job that runs "cask backup".';

export function aboutBackup(status: Status): Notice[] {
  const { last_backup: last, scheduled_backups: scheduled, continuous_backup: continuous } = status;
  const texts = [
    ...(continuous ? aboutContinuous(continuous) : []),
    ...scheduled.flatMap(aboutScheduled),
    ...(last ? aboutLast(last, scheduled) : []),
  ];
  return texts.map((text) => ({ level: "warn", text }));
}

function aboutContinuous(backup: ContinuousBackupStatus): string[] {
  const { target, saved_until, lag_seconds, blobs_lag_seconds, overdue, error } = backup;
  const subject = `The continuous backup to ${target}`;
  if (!overdue) return error === null ? [] : [`${subject} has a problem: ${error}.`];
  const lag = `is ${formatSeconds(lag_seconds)} behind, and ${formatSeconds(blobs_lag_seconds)} for blobs stored by hash`;
  const state = saved_until === null ? "is not complete yet" : lag;
  return [`${subject} ${state}: ${error ?? "it is still sending data, or too few nodes respond"}.`];
}

function aboutScheduled(backup: ScheduledBackup): string[] {
  const subject = `The last backup to ${backup.target}`;
  const advice = `${CHECK_JOB} If you have given up this target, run that once with --every never.`;
  const texts = aboutContents(subject, backup);
  if (backup.overdue && backup.ended === null) texts.push(`No backup to ${backup.target} has succeeded yet. ${advice}`);
  else if (backup.overdue) texts.push(`${subject} ${lateness(backup)} ${advice}`);
  else if (backup.failed) texts.push(`${subject} has failed. ${advice}`);
  return texts;
}

/** Covers backups without `--every`, and those of a CLI that names no target. It repeats no warning of a scheduled one. */
function aboutLast(last: LastBackup, scheduled: readonly ScheduledBackup[]): string[] {
  const subject = "The last backup";
  const isLate = last.overdue && !scheduled.some(({ overdue }) => overdue);
  const shrunk = last.shrunk && !scheduled.some((backup) => backup.shrunk);
  const problems = scheduled.some((backup) => backup.problems > 0) ? 0 : last.problems;
  return [
    ...(isLate ? [`${subject} ${lateness(last)} ${CHECK_JOB}`] : []),
    ...aboutContents(subject, { shrunk, problems }),
  ];
}

function lateness({ age_seconds, every_seconds }: LastBackup | ScheduledBackup): string {
  return `is ${formatSeconds(age_seconds)} old, but one is expected every ${formatSeconds(every_seconds)}.`;
}

function aboutContents(subject: string, { shrunk, problems }: Pick<LastBackup, "shrunk" | "problems">): string[] {
  const texts: string[] = [];
  if (shrunk) {
    texts.push(
      `${subject} lacks many objects of an earlier one, so old snapshots stay. ` +
        'If the objects were lost, run "cask restore". If not, run "cask backup" once with --accept-loss.',
    );
  }
  if (problems > 0) {
    texts.push(
      `${subject} lacks ${formatCount(problems, "object")}. Run "cask backup" again: it names what it can't save.`,
    );
  }
  return texts;
}
