import type { Clock } from "../../../core/async/clock.ts";
import type { LogFields, Logger } from "../../../core/log.ts";

/** The limit applies to each log level separately, so that a flood of warnings leaves room for errors. */
const LINES_PER_MINUTE = 60;
const MINUTE_MS = 60_000;
const TEXT_MAX_CHARS = 500;

/**
 * Limits the length and number of lines, so that clients can't fill a disk with them. A repeated warning
 * without fields uses no further line, because `LogRepeats` counts it.
 */
export function requestLog(log: Logger, clock: Pick<Clock, "nowMs">): Logger {
  const lines = { info: 0, warn: 0, error: 0, fatal: 0 };
  const warnings = new Set<string>();
  let minuteEndMs = Number.NEGATIVE_INFINITY;
  const limited = (level: keyof typeof lines) => (fields: LogFields, message: string) => {
    const nowMs = clock.nowMs();
    if (nowMs >= minuteEndMs) {
      const omitted = Object.values(lines).reduce((sum, count) => sum + Math.max(0, count - LINES_PER_MINUTE), 0);
      if (omitted > 0) log.warn({ omitted }, `omitted ${omitted} more log lines about requests`);
      minuteEndMs = nowMs + MINUTE_MS;
      Object.assign(lines, { info: 0, warn: 0, error: 0, fatal: 0 });
      warnings.clear();
    }
    const text = cut(message);
    const isCounted = level === "warn" && Object.keys(fields).length === 0;
    const isRepeat = isCounted && warnings.has(text);
    if (!isRepeat && ++lines[level] > LINES_PER_MINUTE) return;
    if (isCounted) warnings.add(text);
    log[level](cutFields(fields), text);
  };
  return {
    debug: (fields, message) => log.debug(fields, message),
    info: limited("info"),
    warn: limited("warn"),
    error: limited("error"),
    fatal: limited("fatal"),
  };
}

function cutFields(fields: LogFields): LogFields {
  const entries = Object.entries(fields).map(([name, value]) => [name, typeof value === "string" ? cut(value) : value]);
  return Object.fromEntries(entries);
}

function cut(text: string): string {
  return text.length > TEXT_MAX_CHARS ? `${text.slice(0, TEXT_MAX_CHARS)}…` : text;
}
