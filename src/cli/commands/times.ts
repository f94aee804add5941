import { CaskError } from "../../core/errors.ts";
import { parseDuration } from "../../core/quantities.ts";

/** A snapshot is named by its time in UTC, with dashes in place of the colons. */
const SNAPSHOT_TIME = /t(\d\d)-(\d\d)-(\d\d(?:\.\d+)?z)$/;

/** A zone as the console shows it: UTC, UTC-8 or UTC+5:30. */
const NAMED_ZONE = / ?(?:utc|gmt)(?:([+-])(\d\d?)(?::?(\d\d))?)?$/;

/** Rewrites the other forms in which cask prints a date and a time to ISO 8601. */
function withIsoSpelling(text: string): string {
  return text
    .replaceAll("/", "-")
    .replace(SNAPSHOT_TIME, "t$1:$2:$3")
    .replace(
      NAMED_ZONE,
      (_zone, sign = "+", hours = "0", minutes = "00") => `${sign}${hours.padStart(2, "0")}:${minutes}`,
    );
}

/** Returns NaN for a text that is no time, or that people would read in different ways, such as 12/11/2026. */
function msIn(given: string, nowMs: number): number {
  // A duration keeps its case, because "6M" may mean months.
  if (/ ago$/i.test(given)) return nowMs - parseDuration(given.replace(/ ago$/i, ""));
  const text = given.toLowerCase();
  if (text === "now") return nowMs;
  if (text === "yesterday") return nowMs - parseDuration("1d");
  const ofHttp = new Date(text);
  if (ofHttp.toUTCString().toLowerCase() === text) return ofHttp.getTime();
  const dated = /^\d\d:\d\d(:\d\d)?$/.test(text) ? `${localTime(new Date(nowMs)).slice(0, 10)} ${text}` : text;
  const [, day, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d.*))?$/.exec(withIsoSpelling(dated)) ?? [];
  const isDay = day !== undefined && new Date(day).toJSON()?.startsWith(day);
  return isDay ? Date.parse(`${day}T${time.replace(" ", "").toUpperCase()}`) : Number.NaN;
}

/** Reads the forms that docs/history.md lists. Without a zone, a time is local. */
export function timeIn(text: string, nowMs: number): Date {
  const ms = msIn(text.trim(), nowMs);
  if (!(ms >= 0)) {
    throw new CaskError(
      "BAD_REQUEST",
      `${text} is not a time that cask can read: use, for example, '2 hours ago' or 2026-12-24T09:00`,
    );
  }
  if (ms > nowMs + 60_000) throw new CaskError("BAD_REQUEST", `${localTime(new Date(ms))} is in the future`);
  return new Date(ms);
}

/** With its zone, so that `timeIn` reads it again. */
export function localTime(time: Date): string {
  const minutes = -time.getTimezoneOffset();
  const zone = (minutes < 0 ? "-" : "+") + new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16);
  return (
    new Date(time.getTime() + minutes * 60_000)
      .toISOString()
      .slice(0, 23)
      .replace(/\.000$/, "") + zone
  );
}
