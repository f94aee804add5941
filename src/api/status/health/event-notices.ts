import { formatCount, formatSeconds } from "../../../core/format.ts";
import type { Status } from "../status.ts";
import { type Notice, notice, RECENT_LOSS_SECONDS } from "./notice.ts";

/** A backlog of this age gets a warning, even if the webhook has reported no error. */
const LATE_SECONDS = 60;
/** A backlog of this age needs action. */
const STUCK_SECONDS = 900;

/** One notice for each webhook that fails, or is behind. */
export function aboutEvents({ events }: Status): Notice[] {
  const late = events.queues
    .filter(({ last_error, oldest_age_seconds: age }) => last_error !== null || age >= LATE_SECONDS)
    .sort((a, b) => b.oldest_age_seconds - a.oldest_age_seconds);
  const notices = [...Map.groupBy(late, ({ target }) => target)].map(([target, queues]): Notice => {
    const count = queues.reduce((sum, { backlog }) => sum + backlog, 0);
    const age = queues[0]?.oldest_age_seconds ?? 0;
    const buckets = queues.length === 1 ? queues[0]?.bucket : "several buckets";
    const error = queues.find(({ last_error }) => last_error)?.last_error;
    const lastError = error ? `Last error: ${error.message}. ` : "";
    const summary =
      `The webhook ${target} has a backlog of ${formatCount(count, "event")} of ${buckets}, ` +
      `the oldest ${formatSeconds(age)} old.`;
    return notice(age >= STUCK_SECONDS ? "bad" : "warn", "webhook_backlog", summary, `${lastError}See "cask events".`);
  });
  return [...notices, ...events.problems.map((problem) => notice("bad", "webhook_problem", `Webhooks: ${problem}.`))];
}

/** Only the node that has given up an event knows of that. */
export function aboutExpiredEvents({ events: { expired = [] } }: Status): Notice[] {
  const recent = expired.filter(({ seconds_ago }) => seconds_ago <= RECENT_LOSS_SECONDS);
  return recent.map(({ target, count, seconds_ago }) => {
    const summary =
      `The webhook ${target} has missed ${formatCount(count, "event")} for good, ` +
      `the last ${formatSeconds(seconds_ago)} ago, because it did not accept them within CASK_EVENTS_KEEP.`;
    const remedy = "Repair the webhook, and let it compare its data with a listing of the bucket.";
    return { ...notice("bad", "events_expired", summary, remedy), subject: target };
  });
}

export function aboutAuditLog({ audit_log: audit }: Status): Notice[] {
  if (!audit || (audit.error === null && audit.dropped === 0)) return [];
  const dropped = `has dropped ${formatCount(audit.dropped, "line")} since the start.`;
  const remedy = "Check the disk of CASK_AUDIT_LOG.";
  if (audit.error === null) {
    const isRecent = (audit.dropped_seconds_ago ?? 0) <= RECENT_LOSS_SECONDS;
    return [notice(isRecent ? "bad" : "warn", "audit_log", `The audit log ${dropped}`, remedy)];
  }
  return [notice("bad", "audit_log", `The audit log can't be written: ${audit.error}. It ${dropped}`, remedy)];
}
